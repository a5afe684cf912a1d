/** Prepares the rehearsal of a release that has been planned and authorized. */
import { messageOf, RucheError } from '../../../base/index.ts';
import {
  buildsOf,
  type CloneRequest,
  canSnapshot,
  type DeploymentPlan,
  dataVolumesOf,
  findRehearsal,
  needsUnprotectedData,
  newCloneNames,
  planRehearsal,
} from '../../../control/index.ts';
import type { RevisionService, StackRequest } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import { fingerprintOf } from '../stacks/plan.ts';
import { openCatalog } from '../volumes/choice/routes.ts';
import { authorizeReading } from '../volumes/restores.ts';
import { chooseDataAt } from './data.ts';
import { describeDoubts } from './open.ts';

/** Returns `undefined` if the release has nothing to rehearse. */
export async function prepareRehearsal(
  ports: ApiPorts,
  exchange: Exchange,
  planned: DeploymentPlan,
  { Rehearse, TimeoutSeconds, AcceptedStatus }: StackRequest,
): Promise<Pick<CloneRequest, 'spec' | 'planned' | 'obstacle'> | undefined> {
  const rehearsal = findRehearsal(planned, Rehearse !== 'risky');
  if (rehearsal === undefined) return undefined;
  const { view } = planned;
  const names = newCloneNames(planned.proposed.stack, ports.random);
  const spec = {
    ...names,
    Purpose: 'rehearsal',
    Release: { Fingerprint: fingerprintOf(planned), Builds: buildsOf(planned.proposed.content) },
    ...(TimeoutSeconds && { TimeoutMs: TimeoutSeconds * 1_000 }),
    ...(AcceptedStatus && { AcceptedStatus }),
  } as const;
  const [upgrade] = planned.submission.upgrades ?? [];
  if (upgrade !== undefined) return { spec, obstacle: `a clone cannot upgrade the data of ${upgrade.Service}` };
  try {
    const services = [...rehearsal.before, ...rehearsal.after];
    const takenAt = await takeSnapshots(ports, view, services, exchange.signal);
    const catalog = await openCatalog(ports, exchange);
    // The clock of a node may be ahead.
    const data = await chooseDataAt(catalog, services, new Date(Math.max(catalog.nowMs, ...takenAt)).toISOString());
    for (const snapshot of data.snapshots) authorizeReading(view, exchange, snapshot);
    const { plan, notes } = planRehearsal(view, names, rehearsal, data);
    return { spec, planned: { plan, notes: [...describeDoubts(data.snapshots), ...notes] } };
  } catch (error) {
    if (!(error instanceof RucheError) || error.code !== 'clone-impossible') throw error;
    // This would recur in every release, and `--yes` would deploy each one without the rehearsal that was requested.
    if (needsUnprotectedData(view, rehearsal))
      throw invalid(`the release cannot be rehearsed: ${messageOf(error)}; to deploy it anyway, add --no-rehearse`);
    return { spec, obstacle: messageOf(error) };
  }
}

/** Takes snapshots of those volumes that are in a pool, and returns their times of day in milliseconds. */
async function takeSnapshots(
  ports: ApiPorts,
  view: View,
  services: readonly RevisionService[],
  signal: AbortSignal,
): Promise<number[]> {
  const names = new Set(services.flatMap(({ Spec }) => dataVolumesOf(Spec).map(({ name }) => name)));
  const records = [...names].flatMap((name) => [...view.find('volumeRecord', 'volume', name)]);
  const own = records.filter((record) => canSnapshot(record) && record.Claims.length > 0);
  const times: number[] = [];
  for (const [nodeId, onNode] of Map.groupBy(own, ({ NodeID }) => NodeID)) {
    const volumes = onNode.map(({ Name }) => ({ Name, Labels: {} }));
    const taken = await requireVolumes(ports).takeSnapshots(nodeId, volumes, signal);
    times.push(...taken.map(({ takenAt }) => takenAt));
  }
  return times;
}
