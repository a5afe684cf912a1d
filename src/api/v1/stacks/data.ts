import { withTimeout } from '../../../base/index.ts';
import {
  type AcceptedRequest,
  type AnonymousData,
  type ImplicitVolumes,
  nameImplicitVolumes,
  type VolumeInventory,
} from '../../../control/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import { lookUpVolumes } from '../volumes/inventory.ts';
import { readImageVolumes } from './image-volumes.ts';

const NODE_TIMEOUT_MS = 30_000;

/** What a deployment has found out about its data from the images and the nodes. */
export interface PreparedData extends Omit<ImplicitVolumes, 'anonymous'> {
  readonly inventory: VolumeInventory;
  /** Gives the anonymous volumes of the current tasks their names. Call it once the deployment is authorized. */
  readonly adopt: () => Promise<void>;
}

/**
 * Names the implicit volumes of a request whose tags are resolved, and finds the data that the nodes already have. It changes nothing.
 *
 * @throws {RucheError} If a node that may have data in an anonymous volume does not respond.
 */
export async function prepareData(
  ports: ApiPorts,
  resolved: AcceptedRequest,
  exchange: Exchange,
): Promise<PreparedData> {
  const { signal } = exchange;
  const images = await readImageVolumes(ports, resolved, signal);
  const view = await consistentView(ports.swarm, signal);
  const { request, anonymous, warnings, questions } = nameImplicitVolumes(view, resolved, images.paths);
  const adoptOn = ({ nodeId, ...data }: AnonymousData, isDryRun: boolean) => {
    const deadline = { timeoutMs: NODE_TIMEOUT_MS, what: `looking for the data in ${data.path}`, signal };
    return withTimeout(ports.clock, deadline, (inner) =>
      requireVolumes(ports).adoptAnonymous(nodeId, { ...data, isDryRun }, inner),
    );
  };
  const existing: AnonymousData[] = [];
  for (const data of anonymous) if (await adoptOn(data, true)) existing.push(data);

  const adopted = existing.map(({ nodeId, volume }) => ({ NodeID: nodeId, Name: volume.Name, Stack: request.stack }));
  const found = await lookUpVolumes(ports, view, request, exchange);
  const others = found.volumes.filter(
    ({ Name, NodeID }) => !adopted.some((one) => one.Name === Name && one.NodeID === NodeID),
  );
  return {
    request,
    warnings: [...images.warnings, ...warnings],
    questions,
    inventory: { ...found, volumes: [...adopted, ...others] },
    async adopt() {
      for (const data of existing)
        if (!(await adoptOn(data, false))) throw apiError('stack-plan-outdated', { name: request.stack });
    },
  };
}
