// A server for the tests of probes. It runs in an image without a shell, and its arguments are its port and its host.
// `/ready` and `/live` return the statuses that `/set?ready=503&live=200` has set, and any other path returns its name.
// `/primary` works in the same way. `/hold` sends a first line, and never ends.
import { createServer } from 'node:http';
import { hostname } from 'node:os';

const statuses = new Map([
  ['/ready', Number(process.env.READY ?? 200)],
  ['/live', 200],
  ['/primary', 503],
]);

createServer((request, response) => {
  const { pathname, searchParams } = new URL(request.url ?? '/', 'http://localhost');
  if (pathname === '/set') for (const [name, status] of searchParams) statuses.set(`/${name}`, Number(status));
  if (pathname === '/hold') return void response.write('held\n');
  response.writeHead(statuses.get(pathname) ?? 200).end(JSON.stringify({ name: hostname() }));
}).listen(Number(process.argv[2]), process.argv[3]);
process.on('SIGTERM', () => process.exit(0));
