// Listens on a free loopback port and prints it. Then prints each datagram or part of a stream as a line of base64.
import { createSocket } from 'node:dgram';
import { readFileSync } from 'node:fs';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';

const [protocol, ...files] = process.argv.slice(2);
const [ca, cert, key] = files.map((file) => readFileSync(file));
const print = (bytes: Buffer) => process.stdout.write(`${bytes.toString('base64')}\n`);
const serve = (socket: Socket) => socket.on('data', print).on('error', () => socket.destroy());
const server: NodeJS.EventEmitter & { address(): unknown } =
  protocol === 'udp'
    ? createSocket('udp4', print).bind(0, '127.0.0.1')
    : (ca ? createTlsServer({ ca, cert, key, requestCert: true }, serve) : createServer(serve)).listen(0, '127.0.0.1');
server.on('listening', () => process.stdout.write(`${(server.address() as AddressInfo).port}\n`));
