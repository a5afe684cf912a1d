import { expect } from 'vitest';
import type { DesiredNetworks } from '../../src/network/index.ts';
import type { PlannedNodes } from './planned-nodes.ts';

/** Asserts that the host's kernel state equals the plan, with no extra managed objects. */
export async function expectAsPlanned(nodes: PlannedNodes, host: number, desired?: DesiredNetworks): Promise<void> {
  for (const { namespace, actual, planned } of await nodes.compare(host, desired))
    expect(actual, namespace).toEqual(planned);
}
