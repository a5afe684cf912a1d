import { assert } from '../../base/index.ts';
import type { Write, WriteContext } from '../../control/index.ts';
import type { View } from '../../store/index.ts';
import type { Exchange } from '../http/exchange.ts';
import type { ApiPorts } from '../ports.ts';
import { commit } from './manager-access.ts';

/** Commits the write that `decide` returns. As in `commit`, it runs again after a conflict, so the last write counts. */
export async function commitWrite(
  ports: ApiPorts,
  exchange: Exchange,
  objectLabel: string,
  decide: (view: View, context: WriteContext) => Write,
): Promise<Write> {
  let write: Write | undefined;
  await commit(ports.swarm, exchange.signal, objectLabel, (view, now) => {
    write = decide(view, { now, random: ports.random, apiMinor: exchange.apiMinor });
    return write.transaction;
  });
  assert(write !== undefined, 'a committed write must have been decided');
  return write;
}
