import { expect } from 'vitest';
import type { KnownNetworks } from '../../src/network/index.ts';
import type { PlannedNodes } from './planned-nodes.ts';

/** What the host holds is what is planned: nothing of ours is there besides. */
export async function expectAsPlanned(nodes: PlannedNodes, host: number, known?: KnownNetworks): Promise<void> {
  for (const { namespace, held, planned } of await nodes.compare(host, known)) expect(held, namespace).toEqual(planned);
}
