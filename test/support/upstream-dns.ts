import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { resolve } from 'node:path';

/** The default address that the server returns for every name. */
export const UPSTREAM_ANSWER = '192.0.2.77';

/**
 * This function is serialized and run in a namespace, so it can use only its parameters and Node's built-in modules.
 */
function serve(address: string, answer: readonly number[]): void {
  const { createSocket } = process.getBuiltinModule('node:dgram');
  const socket = createSocket(address.includes(':') ? 'udp6' : 'udp4');
  socket.on('message', (message: Buffer, { port, address: client }: { port: number; address: string }) => {
    const record = [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 1, 0, 4, ...answer];
    const response = Buffer.concat([message.subarray(0, message.indexOf(0, 12) + 5), Buffer.from(record)]);
    response.set([0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0], 2);
    socket.send(response, port, client);
  });
  socket.bind(53, address, () => process.stdout.write('ready'));
}

/** Starts an upstream DNS server in the network namespace with this name or path, which must have the address. */
export async function startUpstream(
  namespace: string,
  address: string,
  answer = UPSTREAM_ANSWER,
): Promise<ChildProcess> {
  const source = `(${serve.toString()})(${JSON.stringify(address)}, ${JSON.stringify(answer.split('.').map(Number))})`;
  const enter = `--net=${resolve('/run/netns', namespace)}`;
  const child = spawn('nsenter', [enter, process.execPath, '-e', source], { stdio: ['ignore', 'pipe', 'inherit'] });
  await once(child.stdout, 'data');
  return child;
}
