// Turns the parts of the status into one list of problems and notes.
import { sentence } from './format.ts';
import { nodeState, serviceState, type Tone } from './states.ts';
import type { ClusterStatus, NodeSummary, Remedy, ServiceSummary } from './types.ts';

export interface Finding {
  readonly id: string;
  /** A note that does not make the cluster degraded is `idle`. */
  readonly tone: Tone;
  readonly subject?: { readonly name: string; readonly href: string };
  readonly message: string;
  readonly hint?: string | undefined;
  readonly stack?: string | undefined;
  readonly serviceId?: string;
  readonly remedies: readonly Remedy[];
}

const tonesWorstFirst: readonly Tone[] = ['bad', 'warn', 'busy', 'good', 'idle'];
export const worstFirst = (a: { tone: Tone }, b: { tone: Tone }) =>
  tonesWorstFirst.indexOf(a.tone) - tonesWorstFirst.indexOf(b.tone);

export function findingsOf({ Quorum, Nodes, Services, Rollouts, Warnings }: ClusterStatus): Finding[] {
  // The entry of a service without tasks says why, which the warning about its routes does not.
  const stopped = Services.Unconverged.filter(({ Service }) => Service.RunningTasks === 0);
  const explained = new Set(stopped.map(({ Service }) => `outage/${Service.ID}`));
  // The hint of a service that waits for its standby only refers to the warning about the failover.
  const failingOver = new Set(Warnings.filter(({ Code }) => Code === 'failover').map(({ Stack }) => Stack));
  const ofServices = Services.Unconverged.map((entry) => {
    const isHintRedundant = entry.Problem?.Reason === 'node' && failingOver.has(entry.Service.Stack);
    return { ...findingOfService(entry), ...(isHintRedundant && { hint: undefined }) };
  });
  const unreachable = Quorum.Managers.filter(
    ({ ID, Reachable }) => !Reachable && !Nodes.Attention.some((node) => node.ID === ID),
  );
  const failedStacks = new Set(Warnings.filter(({ Key }) => Key?.startsWith('stack/')).map(({ Stack }) => Stack));
  const paused = Rollouts.filter(({ Rollout }) => Rollout?.State.endsWith('paused'));
  return [
    ...Nodes.Attention.map(findingOfNode),
    ...unreachable.map(findingOfUnreachableManager),
    ...ofServices,
    ...paused.map((service) => findingOfPausedRollout(service, failedStacks.has(service.Stack))),
    ...Warnings.filter(({ Key = '' }) => !explained.has(Key)).map(findingOfWarning),
  ].sort(worstFirst);
}

export function findingOfNode(node: NodeSummary): Finding {
  const { ID, Name, State, Message, Conditions, Remedies = [] } = node;
  const { tone, label } = nodeState(node);
  const conditions = Conditions.map((each) => `${each.Label}: ${each.Message}`).join('; ');
  const otherwise = State === 'ready' ? 'it accepts no tasks until it is activated' : Message || label;
  const canReplace = Remedies.some(({ Kind }) => Kind === 'replace-node');
  return {
    id: ID,
    tone,
    subject: { name: Name || ID, href: `/nodes/${ID}` },
    message: conditions || otherwise,
    hint: canReplace ? 'Replace it only if it will not return.' : Conditions.map(({ Fix }) => Fix).join(' '),
    remedies: Remedies,
  };
}

function findingOfUnreachableManager({ ID, Name }: ClusterStatus['Quorum']['Managers'][number]): Finding {
  return {
    id: ID,
    tone: 'warn',
    subject: { name: Name || ID, href: `/nodes/${ID}` },
    message: 'this manager is unreachable',
    remedies: [{ Kind: 'check-host', RunsOn: Name || ID }],
  };
}

const aboutService = ({ ID, Name, Stack }: ServiceSummary) => ({
  serviceId: ID,
  subject: { name: Name, href: `/services/${Name}` },
  stack: Stack,
});

function findingOfService({
  Service,
  Problem,
  Remedies = [],
}: ClusterStatus['Services']['Unconverged'][number]): Finding {
  const isStarting = Problem === undefined || Problem.Reason === 'waiting';
  const severity = serviceState(Service).tone === 'bad' ? 'bad' : 'warn';
  return {
    ...aboutService(Service),
    id: Service.ID,
    tone: isStarting ? 'busy' : severity,
    message: Problem?.Message ?? `${Service.RunningTasks} of ${Service.DesiredTasks} tasks are running`,
    hint: Problem?.Hint,
    remedies: Remedies,
  };
}

/** A failed release is rolled back as a whole, because only that plan considers the other services and the data. */
function findingOfPausedRollout(service: ServiceSummary, isOfFailedRelease: boolean): Finding {
  const { ID, Name, Rollout } = service;
  const Kind = Rollout?.State === 'paused' && !isOfFailedRelease ? 'roll-back' : 'explain';
  return {
    ...aboutService(service),
    id: `rollout/${ID}`,
    tone: 'warn',
    message: Rollout?.Message ?? '',
    remedies: [{ Kind, Service: Name }],
  };
}

function findingOfWarning(
  { Key, Code, Message, Stack, Remedies = [] }: ClusterStatus['Warnings'][number],
  at: number,
  all: ClusterStatus['Warnings'],
): Finding {
  const severity = Code === 'outage' || Code === 'failover' ? 'bad' : 'warn';
  // A message can change with every status, and its buttons must keep the focus meanwhile.
  const repetition = all.slice(0, at).filter((other) => other.Key === Key).length;
  return {
    id: `${Key} ${repetition}`,
    tone: Key === undefined ? 'idle' : severity,
    message: sentence(Message),
    stack: Stack,
    remedies: Remedies,
  };
}
