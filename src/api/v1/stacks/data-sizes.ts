/** Measures the data that a deployment may bring together on one node, so that the largest part stays in place. */
import { messageOf, withTimeout } from '../../../base/index.ts';
import { type Warning, warningsAbout } from '../../../control/index.ts';
import { isHostPath, OFF, type StackProtection } from '../../../model/index.ts';
import { consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';

const TIMEOUT_MS = 60_000;

export interface MeasuredData {
  /** In bytes, by the ID of the volume record. It is undefined if the sizes do not matter, or if a node has not reported them. */
  readonly sizes: ReadonlyMap<string, number> | undefined;
  readonly findings: readonly Warning[];
}

export async function measureScatteredData(
  ports: ApiPorts,
  stack: string,
  { Standby, Snapshots }: StackProtection,
  signal: AbortSignal,
): Promise<MeasuredData> {
  const unmeasured = { sizes: undefined, findings: [] };
  if ([Standby, Snapshots].every((value) => !value || value === OFF)) return unmeasured;
  const view = await consistentView(ports.swarm, signal);
  const all = [...view.find('volumeRecord', 'stack', stack)];
  const records = all.filter(({ Name, Claims }) => Claims.some(({ Slot }) => Slot !== undefined) && !isHostPath(Name));
  const byNode = Map.groupBy(records, ({ NodeID }) => NodeID);
  // Once a part is protected, later deployments must not pay for the measurement.
  if (byNode.size < 2 || records.some(({ IsPooled }) => IsPooled)) return unmeasured;

  const deadline = { timeoutMs: TIMEOUT_MS, what: 'measuring the volumes', signal };
  const sizes = new Map<string, number>();
  const measure = async (inner: AbortSignal) => {
    const requests = Array.from(byNode, async ([nodeId, ofNode]) => {
      const listed = await requireVolumes(ports).listVolumes(nodeId, true, inner);
      for (const { ID, Name } of ofNode) sizes.set(ID, listed.find((volume) => volume.Name === Name)?.SizeBytes ?? 0);
    });
    await Promise.all(requests);
  };
  try {
    await withTimeout(ports.clock, deadline, measure);
    return { sizes, findings: [] };
  } catch (error) {
    signal.throwIfAborted();
    const message = `the sizes of the volumes are unknown, so the larger part may be the one that moves: ${messageOf(error)}`;
    return { sizes: undefined, findings: warningsAbout(stack, { volume: [message] }) };
  }
}
