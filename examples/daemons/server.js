// The service of node.yaml. It serves the file `greeting`, rereads the file on SIGHUP, and finishes its requests on SIGTERM.
const fs = require('fs');
const http = require('http');

let greeting = fs.readFileSync('greeting');
const server = http.createServer((request, response) => response.end(greeting));

process.on('SIGHUP', () => { greeting = fs.readFileSync('greeting'); });
process.on('SIGTERM', () => {
  server.close();
  setTimeout(() => server.closeAllConnections(), 10000).unref(); // close() alone would wait for an idle client
});
server.listen(process.env.BROOD_PORT_HTTP, '127.0.0.1');
