// Answers whatever is asked at port 80 with the same few bytes, so that what is measured is the way there. Also in the network namespaces that it is
// given: of two processes of the same program one is some per cent faster for as long as it lives, which no alternation evens out.
import { spawn } from 'node:child_process';
import { createServer, type Server, type Socket } from 'node:net';

const answer = (more: string) => `HTTP/1.1 200 OK\r\nContent-Length: 2\r\n${more}\r\nok`;
const goingOn = Buffer.from(answer(''));
const last = Buffer.from(answer('Connection: close\r\n'));

function serve(socket: Socket): void {
  socket.setNoDelay();
  socket.on('data', (request) => {
    if (request.includes('Connection: close')) socket.end(last);
    else socket.write(goingOn);
  });
  // Clients go without a word when their time is up.
  socket.on('error', () => socket.destroy());
}

const server = createServer(serve).listen(80, '0.0.0.0', () => {
  // Who was started in another namespace hands its socket over.
  process.send?.('listening', server, () => process.exit());
});

for (const namespace of process.argv.slice(2)) {
  const command = [`--net=/run/netns/${namespace}`, process.execPath, import.meta.filename];
  spawn('nsenter', command, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] }).on('message', (_, handle) =>
    // What is sent above.
    (handle as Server).on('connection', serve),
  );
}
