import { connect } from 'node:net';
import type { Node } from '../../model/index.ts';

/** A manager's kernel takes a connection at once, however busy it is, ms. */
const ANSWER_MS = 2_000;

/** The addresses of those managers among these nodes at which somebody listens. */
export async function livingManagers(nodes: readonly Node[]): Promise<readonly string[]> {
  const addresses = nodes.flatMap(({ ManagerStatus }) => ManagerStatus?.Addr ?? []);
  const answers = await Promise.all(addresses.map(isListenedAt));
  return addresses.filter((_, at) => answers[at]);
}

function isListenedAt(address: string): Promise<boolean> {
  const [, host = '', port = ''] = /^\[?(.*?)\]?:(\d+)$/.exec(address) ?? [];
  const socket = connect({ host, port: Number(port), timeout: ANSWER_MS });
  return new Promise<boolean>((resolve) => {
    socket.once('connect', () => resolve(true));
    for (const failure of ['error', 'timeout']) socket.once(failure, () => resolve(false));
  }).finally(() => socket.destroy());
}
