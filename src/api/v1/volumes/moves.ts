import { withTimeout } from '../../../base/index.ts';
import type { DataReplica, MovePlanInfo, MoveRequest } from '../../../contract/index.ts';
import {
  chooseCopy,
  nameOfReplica,
  operationCreation,
  planManualFailover,
  planMove,
  replicasWithDataOn,
  timeOfDay,
  visibleView,
} from '../../../control/index.ts';
import { nameOf, newId, sourceAs, subjectOfOperation } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { authorizeOperation } from '../../access/backup-rules.ts';
import { invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { findObject } from '../../lookup/objects.ts';
import { commit, consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import type { Handlers } from '../handlers.ts';
import { warningFields } from '../warnings.ts';
import { volumesOnTarget } from './operations.ts';

const STANDBY_TIMEOUT_MS = 30_000;

export function moveHandlers(ports: ApiPorts) {
  const { swarm } = ports;
  return {
    'GET /nodes/{id}/data-replicas': async (exchange) =>
      json(dataReplicas(await consistentView(swarm, exchange.signal), exchange)),
    'POST /volume-operations/move': (exchange, body) =>
      (body.AcceptsDataLoss ? startFailover : startMove)(ports, exchange, body),
  } satisfies Handlers;
}

function dataReplicas(view: View, exchange: Exchange): DataReplica[] {
  const node = findObject(view, 'node', exchange.param('id'));
  return replicasWithDataOn(visibleView(view, exchange.identity?.permissions), node)
    .map((replica) => ({
      Name: nameOfReplica(replica),
      ServiceID: replica.service.ID,
      Slot: replica.slot ?? 0,
      Volumes: replica.volumes,
    }))
    .sort((a, b) => a.Name.localeCompare(b.Name, 'en', { numeric: true }));
}

async function startMove(ports: ApiPorts, exchange: Exchange, request: MoveRequest) {
  const { swarm } = ports;
  const { signal } = exchange;
  const permissions = exchange.identity?.permissions;
  const ID = newId(ports.random);
  const decide = (view: View, now: number) => {
    const service = findObject(visibleView(view, permissions), 'service', request.Service);
    const target = findObject(view, 'node', request.Node);
    const plan = authorizeOperation(view, permissions, planMove(view, { service, slot: request.Slot, target }));
    return { ...plan, creation: operationCreation(view, ID, plan, now) };
  };

  // A dry run fails for the same reasons as the move would.
  const { spec, replicas, warnings } = decide(await consistentView(swarm, signal), 0);
  exchange.subject = { id: request.DryRun ? undefined : ID, name: subjectOfOperation({ Spec: spec }) };
  const Volumes = await volumesOnTarget(ports, spec, signal);
  const plan: MovePlanInfo = {
    Source: sourceAs('node', { Spec: spec }).Hostname,
    Target: spec.Target.Hostname,
    Volumes,
    Replicas: replicas.map(nameOfReplica),
    Services: [...new Set(replicas.map(({ service }) => nameOf('service', service)))],
    ...warningFields(warnings),
    NeedsConfirmation: replicas.length > 1 || warnings.length > 0 || Volumes.some(({ Exists }) => Exists),
  };
  if (request.DryRun) return json(plan);
  if (plan.NeedsConfirmation && !request.Confirmed)
    throw invalid('the move replaces a volume, stops other replicas or has warnings, so it must be confirmed');
  await commit(swarm, signal, 'the move', (view, now) => decide(view, now).creation);
  return json({ ID, ...plan });
}

async function startFailover(ports: ApiPorts, exchange: Exchange, request: MoveRequest) {
  const { swarm } = ports;
  const { signal } = exchange;
  const permissions = exchange.identity?.permissions;
  const ID = newId(ports.random);
  const decide = (view: View, now: number) => {
    const service = findObject(visibleView(view, permissions), 'service', request.Service);
    const target = findObject(view, 'node', request.Node);
    const planned = planManualFailover(view, { service, slot: request.Slot, target }, now);
    const plan = authorizeOperation(view, permissions, planned);
    return { ...plan, creation: operationCreation(view, ID, plan, now) };
  };

  const view = await consistentView(swarm, signal);
  const { spec: Spec, services, warnings } = decide(view, view.storeTime);
  exchange.subject = { id: request.DryRun ? undefined : ID, name: subjectOfOperation({ Spec }) };
  const { NodeID, Hostname } = Spec.Target;
  const recordIds = Spec.Volumes.map(({ RecordID = '' }) => RecordID);
  const deadline = { timeoutMs: STANDBY_TIMEOUT_MS, what: `asking ${Hostname} for its copy`, signal };
  const inventory = await withTimeout(ports.clock, deadline, (inner) =>
    requireVolumes(ports).describeStandby(NodeID, recordIds, inner),
  );
  const copy = chooseCopy(view, { Spec }, inventory, view.storeTime);
  if ('refusal' in copy)
    throw invalid(
      `${copy.refusal}; return to the volume on a former node with "ruche volume reset --to", or see: ruche volume snapshot ls`,
    );
  const names = new Map(services.map((service) => [service.ID, nameOf('service', service)]));
  const plan: MovePlanInfo = {
    Source: sourceAs('standby', { Spec }).Hostname,
    Target: Hostname,
    Volumes: await volumesOnTarget(ports, Spec, signal),
    WritesMissingSince: timeOfDay(view, copy.confirmedAt),
    Replicas: Spec.MovedSlots.map(({ ServiceID, Slot }) => `${names.get(ServiceID)}.${Slot}`),
    Services: [...names.values()],
    ...warningFields(warnings),
    NeedsConfirmation: true,
  };
  if (request.DryRun) return json(plan);
  if (!request.Confirmed) throw invalid('the move gives up the latest writes, so it must be confirmed');
  await commit(swarm, signal, 'the failover', (current, now) => decide(current, now).creation);
  return json({ ID, ...plan });
}
