import { type Instant, withTimeout } from '../../../base/index.ts';
import type { DataReplica, MovePlanInfo, MoveRequest } from '../../../contract/index.ts';
import {
  chooseCopy,
  type MovePlan,
  nameOfReplica,
  type OperationPlan,
  operationCreation,
  planManualFailover,
  planMove,
  replicasWithDataOn,
  timeOfDay,
  visibleView,
} from '../../../control/index.ts';
import {
  type Node,
  nameOf,
  newId,
  type Service,
  type StandbyInventory,
  sourceAs,
  subjectOfOperation,
  type VolumeOperation,
} from '../../../model/index.ts';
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
      body.AcceptsDataLoss ? start(failover, ports, exchange, body) : start(move, ports, exchange, body),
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

/** What differs between a move and a failover. */
interface MoveKind<Plan extends OperationPlan> {
  readonly noun: string;
  /** Completes the sentence "the move ..., so it must be confirmed". */
  readonly risk: string;
  plan(view: View, request: { service: Service; slot: number | undefined; target: Node }, now: Instant): Plan;
  describe(ports: ApiPorts, view: View, plan: Plan, signal: AbortSignal): Promise<MovePlanInfo>;
}

async function start<Plan extends OperationPlan>(
  kind: MoveKind<Plan>,
  ports: ApiPorts,
  exchange: Exchange,
  request: MoveRequest,
) {
  const { swarm } = ports;
  const { signal } = exchange;
  const permissions = exchange.identity?.permissions;
  const ID = newId(ports.random);
  const decide = (view: View, now: Instant) => {
    const service = findObject(visibleView(view, permissions), 'service', request.Service);
    const target = findObject(view, 'node', request.Node);
    const plan = authorizeOperation(view, permissions, kind.plan(view, { service, slot: request.Slot, target }, now));
    return { plan, creation: operationCreation(view, ID, plan, now) };
  };

  // A dry run fails for the same reasons as the operation would.
  const view = await consistentView(swarm, signal);
  const { plan } = decide(view, view.storeTime);
  exchange.subject = { id: request.DryRun ? undefined : ID, name: subjectOfOperation({ Spec: plan.spec }) };
  const description = await kind.describe(ports, view, plan, signal);
  if (request.DryRun) return json(description);
  if (description.NeedsConfirmation && !request.Confirmed)
    throw invalid(`the move ${kind.risk}, so it must be confirmed`);
  await commit(swarm, signal, `the ${kind.noun}`, (current, now) => decide(current, now).creation);
  return json({ ID, ...description });
}

const move: MoveKind<MovePlan> = {
  noun: 'move',
  risk: 'replaces a volume, stops other replicas or has warnings',
  plan: planMove,
  async describe(ports, _view, { spec: Spec, replicas, warnings }, signal) {
    const Volumes = await volumesOnTarget(ports, Spec, signal);
    return {
      Source: sourceAs('node', { Spec }).Hostname,
      Target: Spec.Target.Hostname,
      Volumes,
      Replicas: replicas.map(nameOfReplica),
      Services: [...new Set(replicas.map(({ service }) => nameOf('service', service)))],
      ...warningFields(warnings),
      NeedsConfirmation: replicas.length > 1 || warnings.length > 0 || Volumes.some(({ Exists }) => Exists),
    };
  },
};

const failover: MoveKind<OperationPlan> = {
  noun: 'failover',
  risk: 'gives up the latest writes',
  plan: planManualFailover,
  async describe(ports, view, { spec: Spec, services, warnings }, signal) {
    const recordIds = Spec.Volumes.map(({ RecordID = '' }) => RecordID);
    const inventory = await readInventory(ports, Spec.Target, recordIds, signal);
    const copy = chooseCopy(view, { Spec }, inventory, view.storeTime);
    if ('refusal' in copy)
      throw invalid(
        `${copy.refusal}; return to the volume on a former node with "ruche volume reset --to", or see: ruche volume snapshot ls`,
      );
    const names = new Map(services.map((service) => [service.ID, nameOf('service', service)]));
    return {
      Source: sourceAs('standby', { Spec }).Hostname,
      Target: Spec.Target.Hostname,
      Volumes: await volumesOnTarget(ports, Spec, signal),
      WritesMissingSince: timeOfDay(view, copy.confirmedAt),
      Replicas: Spec.MovedSlots.map(({ ServiceID, Slot }) => `${names.get(ServiceID)}.${Slot}`),
      Services: [...names.values()],
      ...warningFields(warnings),
      NeedsConfirmation: true,
    };
  },
};

/** Asks a standby what it has of some volume records. */
export function readInventory(
  ports: ApiPorts,
  { NodeID, Hostname }: VolumeOperation['Spec']['Target'],
  recordIds: readonly string[],
  signal: AbortSignal,
): Promise<StandbyInventory> {
  const deadline = { timeoutMs: STANDBY_TIMEOUT_MS, what: `asking ${Hostname} for its copy`, signal };
  return withTimeout(ports.clock, deadline, (inner) => requireVolumes(ports).describeStandby(NodeID, recordIds, inner));
}
