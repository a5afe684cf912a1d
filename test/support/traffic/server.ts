// Usage: node server.ts PORT. Prints its address and responds with its hostname. On SIGTERM, it stops accepting
// connections, sends `Connection: close` on existing ones, and exits when the last one closes.
import { createServer } from 'node:http';
import { Server } from 'node:net';
import { hostname } from 'node:os';

let isStopping = false;
const server = createServer({ keepAliveTimeout: 60_000 }, (_request, response) => {
  response.shouldKeepAlive = !isStopping;
  response.end(hostname());
});
server.listen(Number(process.argv[2]), () => process.stdout.write(`${JSON.stringify(server.address())}\n`));
process.once('SIGTERM', () => {
  isStopping = true;
  // The HTTP server's own `close` would destroy idle connections, on which a request may be in flight.
  Server.prototype.close.call(server);
});
