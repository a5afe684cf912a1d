import type { ClusterStatus } from '../../../contract/index.ts';
import type { Findings } from '../../../control/index.ts';
import { assessCluster, findingsOf, type StatusOptions } from '../../../status/index.ts';
import { ignoredUploads } from '../../access/image-rules.ts';
import { json } from '../../http/response.ts';
import { requireManager, tryCatchUp } from '../../manager/manager-access.ts';
import type { ApiPorts, ManagerPort } from '../../ports.ts';
import { readStandbys } from '../../volumes-port.ts';
import type { Handlers } from '../handlers.ts';
import { historyWarnings } from '../history/routes.ts';
import { ingressEnvironment } from '../ingress/operations.ts';
import { runInSlices } from '../slices.ts';

export function statusHandlers(ports: ApiPorts) {
  const { swarm } = ports;
  return {
    'GET /status': async ({ signal, identity }) => {
      const hasQuorum = await tryCatchUp(swarm, signal);
      const standbyResponses = await readStandbys(ports);
      const inputs = { own: swarm.ownHealth?.(), permissions: identity?.permissions, standbyResponses };
      const status = await clusterStatus(requireManager(swarm), hasQuorum, signal, inputs);
      return json({ ...status, Warnings: [...status.Warnings, ...historyWarnings(swarm)] });
    },
  } satisfies Handlers;
}

/** Returns the problems of `ruche status` and the failed deployments. It is for the leader, whose state is current. */
export async function readFindings(ports: Pick<ApiPorts, 'swarm' | 'volumes'>): Promise<Findings> {
  const { swarm } = ports;
  const inputs = { own: swarm.ownHealth?.(), permissions: undefined, standbyResponses: await readStandbys(ports) };
  const manager = requireManager(swarm);
  const status = await clusterStatus(manager, true, new AbortController().signal, inputs);
  return findingsOf(manager.view(), status);
}

/** Describes the cluster. Without quorum, it probes the other managers and otherwise reports the last known state. */
export async function clusterStatus(
  manager: ManagerPort,
  hasQuorum: boolean,
  signal: AbortSignal,
  inputs: Pick<StatusOptions, 'own' | 'permissions' | 'standbyResponses'>,
): Promise<ClusterStatus> {
  const probes = hasQuorum ? undefined : await manager.probeManagers(signal);
  const accessWarnings = ignoredUploads(manager.view(), inputs.permissions);
  const options = { ...inputs, probes, accessWarnings, environment: ingressEnvironment() };
  return runInSlices(assessCluster(manager, options), signal);
}
