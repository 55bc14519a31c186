// yjs-client.js URL ADDED EXPECTED...: appends ADDED to a shared text, waits until the text contains
// each EXPECTED, and prints it. It stays connected until its input ends, and never reconnects.
const WebSocket = require("ws");
const Y = require("yjs");
const { WebsocketProvider } = require("y-websocket");

const [url, added, ...expected] = process.argv.slice(2);

// Unlike a browser, Node.js leaves names below .localhost to the system's resolver.
class LoopbackSocket extends WebSocket {
  constructor(address) {
    super(address, { family: 4, lookup: (name, options, done) => done(null, "127.0.0.1", 4) });
  }
}

const doc = new Y.Doc();
const text = doc.getText();
const provider = new WebsocketProvider(url, "text", doc, {
  WebSocketPolyfill: LoopbackSocket,
  disableBc: true,
});

function report() {
  if (expected.every((word) => text.toString().includes(word))) console.log(text.toString());
}

provider.once("synced", () => {
  text.insert(text.length, added);
  text.observe(report);
  report();
});
provider.on("connection-error", (event) => console.error(event.message));
provider.on("connection-close", () => process.exit(1));
process.stdin.on("end", () => process.exit(0)).resume();
