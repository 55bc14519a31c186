// A socket.io server that is limited to long polling, and an answer that is streamed for three
// seconds. It has no handler for SIGTERM, so whatever is in progress then is cut.
const server = require('http').createServer((request, response) => {
  response.writeHead(200, {'Content-Type': 'text/event-stream'});
  let count = 0;
  const timer = setInterval(() => {
    if (++count < 30) return response.write(`data: ${count}\n\n`);
    clearInterval(timer);
    response.end('data: done\n\n');
  }, 100);
});
const io = require('socket.io')(server, {transports: ['polling']});
io.on('connection', (socket) => socket.on('version', (reply) => reply(process.env.VERSION)));
server.listen(process.env.PORT, '127.0.0.1');
