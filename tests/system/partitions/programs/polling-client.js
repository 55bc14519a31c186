// polling-client.js URL HOST: asks polling-server.js for its version twice a second, and prints a
// line of JSON for each event.
const [url, host] = process.argv.slice(2);
const report = (event, value) => console.log(JSON.stringify({event, value, at: Date.now()}));
const agent = new (require('http').Agent)({
  keepAlive: true,
  lookup: (name, options, done) => require('dns').lookup(host, options, done),
});
const socket = require('socket.io-client').io(url, {transports: ['polling'], agent});
socket.on('connect', () => report('connect'));
socket.on('disconnect', (reason, details) => report('disconnect', details?.description ?? reason));
socket.on('connect_error', (error) => report('error', error.description ?? error.message));
setInterval(() => socket.emit('version', (version) => report('reply', version)), 500);
