// An HTTP server on port 80 that returns the same few bytes for every request, so that the benchmark measures only the
// network path.
//
// The same process also serves the network namespaces named in its arguments. Two processes of one program can differ
// in speed by a few percent for their whole lifetime, and alternating rounds would not cancel that out.
import { spawn } from 'node:child_process';
import { createServer, type Server, type Socket } from 'node:net';

const buildResponse = (extraHeaders: string) => `HTTP/1.1 200 OK\r\nContent-Length: 2\r\n${extraHeaders}\r\nok`;
const keepAliveResponse = Buffer.from(buildResponse(''));
const closeResponse = Buffer.from(buildResponse('Connection: close\r\n'));

function serve(socket: Socket): void {
  socket.setNoDelay();
  socket.on('data', (request) => {
    if (request.includes('Connection: close')) socket.end(closeResponse);
    else socket.write(keepAliveResponse);
  });
  // Clients reset their connections when a round ends.
  socket.on('error', () => socket.destroy());
}

const server = createServer(serve).listen(80, '0.0.0.0', () => {
  // A child started in another namespace passes its listening socket to the parent.
  process.send?.('listening', server, () => process.exit());
});

for (const namespace of process.argv.slice(2)) {
  const command = [`--net=/run/netns/${namespace}`, process.execPath, import.meta.filename];
  spawn('nsenter', command, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] }).on('message', (_, handle) =>
    // The handle is the server that the child sends above.
    (handle as Server).on('connection', serve),
  );
}
