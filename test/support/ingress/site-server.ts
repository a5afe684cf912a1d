/** The program of a test image. It serves a page and its version over HTTP on port 3000, and the version over gRPC on port 4000. */
import { createServer } from 'node:http';
import { Server, ServerCredentials, type ServerWritableStream, type sendUnaryData } from '@grpc/grpc-js';

const version = process.env.VERSION ?? '';

createServer(({ url }, response) => {
  response.writeHead(url === '/broken' ? 500 : 200, { 'Content-Type': 'text/html', 'Cache-Control': 'no-store' });
  response.end(version);
}).listen(3000);

const get = (_call: unknown, respond: sendUnaryData<string>) => respond(null, version);
function watch(call: ServerWritableStream<string, string>): void {
  call.write(version);
  setTimeout(() => call.end(), 1_000);
}

const server = new Server();
server.register('/Site/Get', get, (text: string) => Buffer.from(text), String, 'unary');
server.register('/Site/Watch', watch, (text: string) => Buffer.from(text), String, 'serverStream');
server.bindAsync('0.0.0.0:4000', ServerCredentials.createInsecure(), (error) => {
  if (error !== null) throw error;
});
