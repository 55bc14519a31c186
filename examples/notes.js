const http = require('node:http');
const { text } = require('node:stream/consumers');
const brood = require('brood');

const notes = brood.run({ state: [] });

async function respond(request, response) {
  if (request.method === 'POST') {
    const note = await text(request);
    await notes.transaction((worker) => worker.state.push(note));
  }
  response.end(await notes.transaction((worker) => worker.state.join('\n')));
}

http
  .createServer((request, response) =>
    respond(request, response).catch((error) => response.writeHead(500).end(error.message)),
  )
  .listen(process.env.PORT, process.env.BROOD_ADDRESS);
