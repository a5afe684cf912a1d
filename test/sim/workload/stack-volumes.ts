/** What the API handler of a deployment asks the nodes about their volumes. A node responds only if its daemon can be reached. */

import { baseError } from '../../../src/base/index.ts';
import {
  type AcceptedRequest,
  type AnonymousData,
  known,
  type VolumeInputs,
  volumeQueries,
} from '../../../src/control/index.ts';
import { nameOf } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import type { Host } from '../world/host.ts';
import { hasAnonymousVolume } from '../world/host-volumes.ts';
import type { World } from '../world/world.ts';
import { ANONYMOUS_LEDGER } from './data.ts';

export function gatherVolumes(world: World, view: View, request: AcceptedRequest): VolumeInputs {
  // The simulated images declare no volumes, so the anonymous ones are those in the specs.
  const images = new Map(
    request.services.map(({ Spec }) => [Spec.Name ?? '', known({ volumes: [], withChangedFiles: known([]) })]),
  );
  const queries = volumeQueries(view, request, images);
  const anonymous = queries.anonymous.filter((data) =>
    hasAnonymousVolume(hostOf(world, data).engine.container(data.containerId)),
  );
  const nodes = queries.names.length === 0 ? [] : [...view.list('node')];
  const volumes = nodes.flatMap(({ ID: NodeID }) => {
    const data = world.data.reach(NodeID)?.data;
    const found = queries.names.filter((name) => data?.volumes.has(name) && !data.isSuperseded(name));
    return found.map((Name) => ({ NodeID, Name, Stack: request.stack }));
  });
  const unreachable = nodes.filter(({ ID }) => world.data.reach(ID) === undefined).map((node) => nameOf('node', node));
  return { images, anonymous, inventory: { volumes, unreachable } };
}

/** Gives anonymous volumes their names. Their containers keep writing to them, as they do after a directory is renamed. */
export function adoptAnonymousVolumes(world: World, { anonymous }: VolumeInputs): void {
  for (const each of anonymous) {
    const { data } = hostOf(world, each);
    if (data.volumes.has(each.volume.Name)) continue;
    data.volumes.set(each.volume.Name, data.openAnonymous(each.containerId));
    world.count('branch anonymous volume named');
  }
}

/**
 * Notes what the running database has in its anonymous volume, by looking at the hosts and not at the plan. Call the result
 * once a deployment has been committed: from then on, those entries must survive. Before that, a restart may lose them.
 */
export function observeAnonymousLedger(world: World): () => void {
  const entries = [...world.hosts.values()].flatMap(({ engine, data }) =>
    engine
      .containers()
      .filter((container) => container.isRunning && hasAnonymousVolume(container))
      .flatMap(({ id }) => data.openAnonymous(id).entries),
  );
  const { acknowledged } = world.data;
  return () => {
    if (entries.length > 0 && !acknowledged.has(ANONYMOUS_LEDGER)) acknowledged.set(ANONYMOUS_LEDGER, entries);
  };
}

function hostOf(world: World, { nodeId }: AnonymousData): Host {
  const host = world.data.reach(nodeId);
  if (host === undefined) throw baseError('deadline-exceeded', { what: 'the connection', timeoutMs: 0 });
  return host;
}
