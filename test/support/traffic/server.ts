// node server.ts PORT: says its port, and answers who it is. On SIGTERM it takes no new connections, says so on those that it has, and ends with the last one.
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
  // That of HTTP would end idle connections, on which a request may be on its way.
  Server.prototype.close.call(server);
});
