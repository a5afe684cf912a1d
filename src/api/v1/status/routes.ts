import type { ClusterStatus } from '../../../contract/index.ts';
import type { Findings } from '../../../control/index.ts';
import type { OwnHealth, Permissions } from '../../../model/index.ts';
import { assessCluster, findingsOf } from '../../../status/index.ts';
import { ignoredUploads } from '../../access/image-rules.ts';
import { json } from '../../http/response.ts';
import { requireManager, tryCatchUp } from '../../manager/manager-access.ts';
import type { ApiPorts, ManagerPort, SwarmControl } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';
import { historyWarnings } from '../history/routes.ts';
import { ingressEnvironment } from '../ingress/operations.ts';
import { runInSlices } from '../slices.ts';

export function statusHandlers({ swarm }: ApiPorts) {
  return {
    'GET /status': async ({ signal, identity }) => {
      const hasQuorum = await tryCatchUp(swarm, signal);
      const own = swarm.ownHealth?.();
      const status = await clusterStatus(requireManager(swarm), hasQuorum, signal, own, identity?.permissions);
      return json({ ...status, Warnings: [...status.Warnings, ...historyWarnings(swarm)] });
    },
  } satisfies Handlers;
}

/** Returns the problems of `ruche status` and the failed deployments. It is for the leader, whose state is current. */
export async function readFindings(swarm: SwarmControl): Promise<Findings> {
  const manager = requireManager(swarm);
  const status = await clusterStatus(manager, true, new AbortController().signal, swarm.ownHealth?.());
  return findingsOf(manager.view(), status);
}

/** Describes the cluster. Without quorum, it probes the other managers and otherwise reports the last known state. */
export async function clusterStatus(
  manager: ManagerPort,
  hasQuorum: boolean,
  signal: AbortSignal,
  own?: OwnHealth,
  permissions?: Permissions,
): Promise<ClusterStatus> {
  const probes = hasQuorum ? undefined : await manager.probeManagers(signal);
  const accessWarnings = ignoredUploads(manager.view(), permissions);
  const options = { probes, own, permissions, accessWarnings, environment: ingressEnvironment() };
  return runInSlices(assessCluster(manager, options), signal);
}
