import { fork } from 'node:child_process';
import { Socket } from 'node:net';
import { join } from 'node:path';
import type { Testbed } from './hosts.ts';

export interface DialRequest {
  readonly id: number;
  readonly host: string;
  readonly port: number;
}

export interface DialResponse {
  readonly id: number;
  readonly error?: string;
}

export type Dial = (host: string, port: number) => Promise<Socket>;

/**
 * Returns a function that opens TCP connections to the hosts of a testbed. A helper process in the bridge's network
 * namespace connects and passes the socket to this process. Unlike a proxy, it adds no latency to requests.
 */
export function startDialer(testbed: Testbed): Dial {
  const helper = fork(join(import.meta.dirname, 'dialer-main.ts'), {
    execPath: 'nsenter',
    execArgv: [`--net=/run/netns/${testbed.name}`, process.execPath],
    detached: true,
  });
  testbed.onDispose(() => helper.kill('SIGKILL'));
  const pending = new Map<number, PromiseWithResolvers<Socket>>();
  const rejectAll = (error: Error) => {
    for (const { reject } of pending.values()) reject(error);
    pending.clear();
  };
  helper.on('error', rejectAll);
  helper.on('exit', () => rejectAll(new Error('the dialer process exited')));
  helper.on('message', ({ id, error }: DialResponse, socket) => {
    if (socket instanceof Socket) pending.get(id)?.resolve(socket.setNoDelay());
    else pending.get(id)?.reject(new Error(error ?? 'the connection closed'));
    pending.delete(id);
  });
  let lastId = 0;
  return (host, port) => {
    const deferred = Promise.withResolvers<Socket>();
    pending.set(++lastId, deferred);
    helper.send({ id: lastId, host, port } satisfies DialRequest);
    return deferred.promise;
  };
}
