import { formatList } from '../../../base/index.ts';
import { formatCopyAge, type Risk, type ServiceForecast, type WhatIf } from '../../../contract/index.ts';
import {
  AvailabilityBudget,
  type Prediction,
  type ReplicaOutcome,
  type Scenario,
  type ServiceOutcome,
  stackOf,
  visibleView,
} from '../../../control/index.ts';
import { needsPrimary } from '../../../control/replicas/tasks/index.ts';
import {
  advise,
  COMMAND,
  couldUseStandby,
  describeVolumes,
  desiredReplicas,
  type Explanation,
  hasStandby,
  imageReferenceOf,
  isExclusive,
  isJob,
  type NodeId,
  nameOf,
  type Permissions,
  type Remedy,
  remediesOf,
  restartPolicy,
  type Service,
} from '../../../model/index.ts';
import { backupAgeOf } from '../../../status/index.ts';
import type { View } from '../../../store/index.ts';
import type { DomainAnalysis } from './domains.ts';
import { type PredictionWithStandbys, type Relocation, relocationsOf } from './standbys.ts';

/** Returns the response for one scenario. `view` provides the names of the nodes. */
export function describePrediction(
  view: View,
  { lose = [], drain = [] }: Scenario,
  prediction: PredictionWithStandbys,
  domains: DomainAnalysis,
  permissions: Permissions | undefined,
): Omit<WhatIf, 'Unconverged'> {
  const nodeName = (id: NodeId) => {
    const node = view.get('node', id);
    return node === undefined ? id : nameOf('node', node);
  };
  const { managers, remaining, holds } = prediction.quorum;
  const Risks = [
    ...domains.risks(lose),
    ...findRisks(view, prediction),
    ...blockedDrains(visibleView(view, permissions), drain, prediction),
  ];
  const Domains = domains.predict(lose, prediction);
  return {
    Survives: !Risks.some(({ Critical }) => Critical),
    Lost: lose.map(nodeName).sort(),
    Drained: drain.map(nodeName).sort(),
    Quorum: { Managers: managers, Remaining: remaining, Holds: holds },
    Services: prediction.services.toSorted(byName).map((outcome) => describeService(outcome, nodeName)),
    ...(Domains.length > 0 && { Domains }),
    Risks,
  };
}

function describeService(outcome: ServiceOutcome, nodeName: (id: NodeId) => string): ServiceForecast {
  const { service, before, after, replicas } = outcome;
  const count = (kind: ReplicaOutcome['kind']) => replicas.filter((replica) => replica.kind === kind).length;
  const arrivals = Map.groupBy(
    replicas.flatMap(({ to }) => to ?? []),
    (id) => id,
  );
  const departures = replicas.filter(({ from }) => from !== undefined).length;
  return {
    ID: service.ID,
    Name: nameOf('service', service),
    Before: before,
    After: after,
    Moved: count('moves'),
    Started: count('starts'),
    Stopped: count('stops'),
    Unplaced: count('pending'),
    Interrupted: before > 0 && departures === before && after > 0,
    ...(replicas.some(({ usesStandby }) => usesStandby) && { UsesStandby: true }),
    Destinations: Array.from(arrivals, ([ID, { length }]) => ({ ID, Name: nodeName(ID), Tasks: length })),
  };
}

/** Lists what a scenario breaks, with the critical risks first. */
export function findRisks(view: View, { quorum, services, relocations, now }: PredictionWithStandbys): Risk[] {
  const risks = services.toSorted(byName).flatMap((outcome) => {
    const own = relocationsOf(relocations, outcome.service);
    const ageMs = backupAgeOf(view, outcome.service, now);
    const ofService = serviceRisks(outcome, quorum.holds, own).map((risk) => withBackupAge(risk, ageMs));
    return [...ofService, ...failoverRisks(outcome, own)];
  });
  return [
    ...quorumRisks(view, quorum),
    ...risks.filter(({ Critical }) => Critical),
    ...risks.filter(({ Critical }) => !Critical),
  ];
}

function withBackupAge(risk: Risk, ageMs: number | undefined): Risk {
  if (risk.Kind !== 'data' || ageMs === undefined) return risk;
  return { ...risk, Message: `${risk.Message}; its backup lacks the writes of the last ${formatCopyAge(ageMs)}` };
}

/** Lists the services whose availability budget keeps tasks on the drained nodes. */
function blockedDrains(view: View, drain: readonly NodeId[], { services }: Prediction): Risk[] {
  const isDrained = (id: NodeId | undefined) => id !== undefined && drain.includes(id);
  const ids = new Set(drain.flatMap((node) => Array.from(view.tasksOfNode(node), ({ ServiceID }) => ServiceID)));
  return [...ids].flatMap((ServiceID): Risk[] => {
    const service = view.get('service', ServiceID);
    const budget = service && AvailabilityBudget.of(view, service);
    if (service === undefined || budget === undefined) return [];
    const slots = budget.members.filter(({ task }) => isDrained(task.NodeID)).map(({ task }) => task.Slot);
    const replicas = services.find((outcome) => outcome.service.ID === ServiceID)?.replicas ?? [];
    const obstacle = budget.obstacle(slots);
    if (obstacle === undefined || replicas.filter(({ from }) => isDrained(from)).length >= slots.length) return [];
    const Message = `the drain waits for ${nameOf('service', service)}: ${obstacle}`;
    return [
      {
        Kind: 'blocked',
        Critical: false,
        ServiceID,
        Message,
        Fix: 'Repair its members, and drain one node at a time.',
      },
    ];
  });
}

function fixFields(fix: Explanation): Pick<Risk, 'Fix' | 'Remedies'> {
  return { Fix: String(fix), ...remediesOf(fix) };
}

function adviseOnManagers(view: View): Explanation {
  const workers = [...view.list('node')].filter(
    ({ Internal, Status }) => Internal.Role !== 'manager' && Status.State === 'ready',
  );
  const [Node] = workers.map((node) => nameOf('node', node)).sort();
  const remedy: Remedy = Node === undefined ? { Kind: 'add-node' } : { Kind: 'promote-node', Node };
  return advise`Run three managers. To add one, run "${remedy}".`;
}

function quorumRisks(view: View, { managers, remaining, holds }: Prediction['quorum']): Risk[] {
  if (holds) return [];
  const fix =
    managers < 3
      ? adviseOnManagers(view)
      : 'Repair any unreachable manager, and place the managers so that a majority survives this failure.';
  const Message = `the managers lose their quorum (${remaining} of ${managers} remain), so no task is replaced`;
  return [{ Kind: 'quorum', Critical: true, Message, ...fixFields(fix) }];
}

/** A service survives a failover, but not without a loss. */
function failoverRisks({ service, replicas }: ServiceOutcome, relocations: readonly Relocation[]): Risk[] {
  if (!replicas.some(({ usesStandby }) => usesStandby)) return [];
  const failovers = relocations.filter(({ kind, obstacle }) => kind === 'failover' && obstacle === undefined);
  return failovers.map(({ standby: { Hostname, AgeMs = 0 } }) => ({
    Kind: 'failover',
    Critical: false,
    ServiceID: service.ID,
    Message: `${nameOf('service', service)} continues on its standby ${Hostname} after about 35 s, without the writes of the last ${formatCopyAge(AgeMs)}`,
    Fix: 'To lose nothing in planned maintenance, drain the node first.',
  }));
}

function serviceRisks(outcome: ServiceOutcome, hasQuorum: boolean, relocations: readonly Relocation[]): Risk[] {
  const { service, before, after, replicas } = outcome;
  const name = nameOf('service', service);
  const risk = (Kind: Risk['Kind'], Message: string, fix: Explanation): Risk[] => [
    { Kind, Critical: Kind !== 'unplaced', ServiceID: service.ID, Message, ...fixFields(fix) },
  ];
  const pending = replicas.filter(({ kind }) => kind === 'pending');
  const withData = replicas.filter(({ lostData }) => lostData !== undefined);
  const isScaledToZero = Number(service.Spec.Mode?.Replicated?.Replicas) === 0;
  const isDown = before > 0 && after === 0 && !isScaledToZero && !isJob(service.Spec);
  // A task that waits for its data needs no further explanation.
  const otherCause = replicas.find(({ reason, lostData }) => reason !== undefined && lostData === undefined);
  const withoutNode = pending.filter(({ lostData }) => lostData === undefined);
  if (needsPrimary(service) && after > 0 && after < before && withData.length > 0) {
    const members = `${after} of its ${desiredReplicas(service.Spec)} members`;
    if (!hasQuorum)
      return risk('down', `${name} keeps ${members}, but a new primary gets no traffic`, 'Keep the quorum.');
    if (2 * after <= desiredReplicas(service.Spec))
      return risk(
        'down',
        `${name} keeps only ${members}, too few to elect a primary`,
        'Place its members so that a majority survives this failure.',
      );
    return risk(
      'unplaced',
      `${name} continues with ${members}`,
      'Bring the node back, or replace it, before another one fails.',
    );
  }
  const risks: Risk[] = [];
  if (withData.length > 0)
    risks.push(...risk('data', describeLostData(name, withData, isDown), dataFix(outcome, relocations)));
  if (isDown && otherCause !== undefined)
    risks.push(...risk('down', `${name} goes down: ${otherCause.reason}`, outageFix(outcome, hasQuorum)));
  else if (withoutNode.length > 0) {
    const tasks = withoutNode.length === 1 ? '1 task' : `${withoutNode.length} tasks`;
    risks.push(...risk('unplaced', `${tasks} of ${name} cannot be placed: ${withoutNode[0]?.reason}`, CAPACITY_FIX));
  }
  return risks;
}

function dataFix({ service }: ServiceOutcome, relocations: readonly Relocation[]): Explanation {
  const obstacle = relocations.find((relocation) => relocation.obstacle !== undefined)?.obstacle;
  if (obstacle !== undefined) return `Its standby would not take over by itself: ${obstacle}.`;
  if (hasStandby(service.Spec)) return advise`Its standby is not ready. See "${{ Kind: 'show-status' }}".`;
  const hasPostgresMount = service.Spec.TaskTemplate?.ContainerSpec?.Mounts?.some(({ Target }) =>
    Target?.startsWith('/var/lib/postgresql'),
  );
  const isPostgres = hasPostgresMount === true || /postgres|postgis/.test(imageReferenceOf(service.Spec));
  const general = couldUseStandby(service.Spec)
    ? standbyAdvice(service)
    : 'Replicate the data in the application, or put the volume on shared storage. Keep a backup on another machine.';
  if (!isPostgres || needsPrimary(service)) return general;
  return advise`${general} To lose no write, use "${COMMAND.recipeAdd} postgres" instead.`;
}

/** In a stack, a label on one service would leave the data of the others out. */
function standbyAdvice(service: Service): Explanation {
  return stackOf(service) === undefined
    ? 'Keep a copy on another node with the service label ruche.volume.standby=10s.'
    : advise`To keep a copy on another node, add "x-ruche: {standby: 10s}" to the Compose file, and run "${{ Kind: 'deploy' }}".`;
}

const CAPACITY_FIX = 'Add a node that can run the service, or relax its reservations and placement rules.';

function describeLostData(name: string, replicas: readonly ReplicaOutcome[], isDown: boolean): string {
  const locations = replicas.flatMap(({ lostData }) => lostData ?? []);
  const volumes = describeVolumes([...new Set(locations.flatMap(({ Volumes }) => Volumes))]);
  const data = `the data in ${volumes} on ${formatList([...new Set(locations.map(({ Hostname }) => Hostname))])}`;
  if (replicas.some(({ kind }) => kind === 'moves')) return `${name} starts elsewhere without ${data}`;
  return isDown ? `${name} goes down, because it needs ${data}` : `a task of ${name} stops, because it needs ${data}`;
}

function outageFix({ service, replicas }: ServiceOutcome, hasQuorum: boolean): string {
  if (!hasQuorum && (isExclusive(service.Spec.Labels) || hasStandby(service.Spec))) return 'Keep the quorum.';
  if (!hasQuorum) return 'Keep the quorum, or run replicas on several nodes.';
  if (replicas.some(({ kind }) => kind === 'pending')) return CAPACITY_FIX;
  if (service.Spec.Mode?.Global !== undefined) return "Add a node that satisfies the service's constraints.";
  const { condition } = restartPolicy(service.Spec.TaskTemplate ?? {});
  return condition === 'none' ? 'Set another --restart-condition.' : 'Run replicas on several nodes.';
}

function byName(a: ServiceOutcome, b: ServiceOutcome): number {
  return nameOf('service', a.service).localeCompare(nameOf('service', b.service), 'en');
}
