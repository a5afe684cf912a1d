import type { Network, NetworkId } from '../../../model/index.ts';
import type { Exchange } from '../../http/exchange.ts';
import { managerOf } from '../manager-access.ts';
import type { ApiPorts } from '../../ports.ts';

/** A leader allocates within milliseconds; one that was just chosen reads all tasks first. Then the answer does not wait for it. */
const TIMEOUT_MS = 2_000;

/** The new network once it has a subnet, or says why it has none; as it is after a while, or when it is gone again. */
export function whenAllocated(ports: ApiPorts, exchange: Exchange, id: NetworkId): Promise<Network | undefined> {
  const manager = managerOf(ports.swarm);
  const now = () => manager.view().get('network', id);
  if (isDecided(now())) return Promise.resolve(now());
  return new Promise((resolve) => {
    const end = () => {
      stopWatching();
      stopWaiting();
      exchange.signal.removeEventListener('abort', end);
      resolve(now());
    };
    const stopWatching = manager.watch(({ changes }) => {
      for (const changed of changes) if (changed.id === id && isDecided(now())) end();
    });
    const stopWaiting = ports.clock.after(TIMEOUT_MS, end);
    exchange.signal.addEventListener('abort', end, { once: true });
  });
}

function isDecided(network: Network | undefined): boolean {
  return network === undefined || network.Allocated !== undefined || network.Internal.Waiting !== undefined;
}
