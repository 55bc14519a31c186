// hello.js — the worker of hello.c in Node.js.
'use strict';
const net = require('net');
const readline = require('readline');

const name = process.env.BROOD_NAME || 'nobody';
// The path, unlike BROOD_CHANNEL_FD, also works under `npm start`.
const channel = net.connect(process.env.BROOD_CHANNEL_SOCKET);
let delayMs = 1 + Math.floor(Math.random() * 5000);
let timer = null;

function say(line, done) {
  channel.write(JSON.stringify(line) + '\n', done);
}

function greet() {
  console.log(`${name} says hi!`);
  timer = setTimeout(greet, delayMs);
}

function status(more) {
  return { name, pid: process.pid, delay_ms: delayMs, ...more };
}

function takeMessage(message) {
  const crash = message.body !== null && typeof message.body === 'object' && message.body.type === 'crash';
  const end = () => { if (crash) process.abort(); };
  if (message.id === undefined) {
    end();
  } else {
    const body = crash ? status({ crashing: true }) : status();
    say({ type: 'reply', id: message.id, body, state: { delay_ms: delayMs } }, end);
  }
}

function take(line) {
  let message = null;
  try {
    message = JSON.parse(line);
  } catch (error) {
    return; // an empty line, or the rest of one that was cut off: skip it
  }
  if (message === null) {
    return;
  }
  if (message.type === 'message') {
    takeMessage(message);
  } else if (message.type === 'begin_handoff' || (message.type === 'resolve_conflict' && message.id)) {
    console.log(`${name} hands off its delay of ${delayMs} ms`);
    say({ type: 'resume', id: message.id, state: { delay_ms: delayMs } });
  } else if (message.type === 'end_handoff') {
    delayMs = message.state.delay_ms;
    console.log(`${name} continues with a delay of ${delayMs} ms`);
    clearTimeout(timer);
    timer = setTimeout(greet, delayMs);
  }
}

readline.createInterface({ input: channel }).on('line', take).on('close', () => process.exit(1));
greet();
