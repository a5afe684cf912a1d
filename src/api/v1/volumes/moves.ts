import { type Instant, withTimeout } from '../../../base/index.ts';
import type { DataReplica, MovePlanInfo, MoveRequest } from '../../../contract/index.ts';
import {
  chooseCopy,
  isLeftBehind,
  type MovePlan,
  nameOfReplica,
  type OperationPlan,
  operationCreation,
  type PromotionSubject,
  planManualFailover,
  planMove,
  rejectFileCopies,
  replicasWithDataOn,
  timeOfDay,
  visibleView,
  warning,
} from '../../../control/index.ts';
import {
  advise,
  COMMAND,
  copyHolderOf,
  isBeforeLastUpgrade,
  type Node,
  nameOf,
  newId,
  type Permissions,
  promotedRecordIds,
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
  plan(view: View, request: MoveRequest, permissions: Permissions | undefined, now: Instant): Plan;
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
    const plan = authorizeOperation(view, permissions, kind.plan(view, request, permissions, now));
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
  plan(view, request, permissions) {
    const service = findObject(visibleView(view, permissions), 'service', request.Service);
    const plan = planMove(view, { service, slot: request.Slot, target: findObject(view, 'node', request.Node) });
    rejectFileCopies(plan.replicas.map((replica) => replica.service));
    return plan;
  },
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
  plan(view, request, permissions, now) {
    const target = findObject(view, 'node', request.Node);
    return planManualFailover(view, { ...findPromotionSubject(view, request, permissions, target), target }, now);
  },
  async describe(ports, view, { spec: Spec, services, warnings }, signal) {
    const inventory = await readInventory(ports, Spec.Target, promotedRecordIds({ Spec }), signal);
    const copy = chooseCopy(view, { Spec }, inventory, view.storeTime);
    if ('refusal' in copy)
      throw invalid(
        advise`${copy.refusal}; return to the volume on a former node with "${COMMAND.volumeReset} --to", or see: ${{ Kind: 'search-snapshots' }}`,
      );
    const skew = `the volumes were not synced together, so their copies on ${Spec.Target.Hostname} may show different instants`;
    const ofCopy = copy.isAtomic ? [] : [warning('data-at-risk', sourceAs('standby', { Spec }).Replica, skew)];
    const names = new Map(services.map((service) => [service.ID, nameOf('service', service)]));
    return {
      Source: sourceAs('standby', { Spec }).Hostname,
      Target: Spec.Target.Hostname,
      Volumes: await volumesOnTarget(ports, Spec, signal),
      WritesMissingSince: timeOfDay(view, copy.confirmedAt),
      Replicas: Spec.MovedSlots.map(({ ServiceID, Slot }) => `${names.get(ServiceID)}.${Slot}`),
      Services: [...names.values()],
      ...warningFields([...warnings, ...ofCopy, ...upgradeWarnings(view, Spec, copy.confirmedAt)]),
      NeedsConfirmation: true,
    };
  },
};

/** Warns if a standby has not yet received the data that the upgrade of a database has written. */
function upgradeWarnings(view: View, { Volumes, Stack = '' }: VolumeOperation['Spec'], copiedAt: Instant) {
  const copy = { Time: timeOfDay(view, copiedAt) };
  const records = Volumes.flatMap(({ RecordID = '' }) => view.get('volumeRecord', RecordID) ?? []);
  const outdated = records.filter(({ Branches = [] }) => isBeforeLastUpgrade(Branches, copy));
  return outdated.map(({ Name }) =>
    warning(
      'data-at-risk',
      Name,
      advise`the copy of ${Name} is from before its upgrade, so the new version fails on it; a deployment in progress is then rolled back, and otherwise run: ${{ Kind: 'roll-back-stack', Stack }}`,
    ),
  );
}

/** The name is that of a service, or else that of a volume, which no service needs to use. */
function findPromotionSubject(
  view: View,
  { Service: name, Slot: slot }: MoveRequest,
  permissions: Permissions | undefined,
  target: Node,
): PromotionSubject {
  const visible = visibleView(view, permissions);
  // The client takes the end of a name such as `data.1` for a slot.
  const volume = slot === undefined ? name : `${name}.${slot}`;
  const records = [...view.find('volumeRecord', 'volume', volume)].filter(
    (record) => !isLeftBehind(record) && (permissions?.operates(record.Stack) ?? true),
  );
  const record = records.find((each) => copyHolderOf(each) === target.ID) ?? records[0];
  if (record !== undefined && visible.byName('service', name).length === 0) return { record };
  return { service: findObject(visible, 'service', name), slot };
}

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
