import type { NodeId } from '../ids.ts';
import type { DiskPressure, Node, RecordingErrors, UnreachablePeers } from './node.ts';

/** How the cluster treats one type of node condition. See docs/checklists/new-node-condition.md. */
interface ConditionTraits {
  /** A short noun phrase, such as `disk pressure`. */
  readonly label: string;
  /** What an operator should do, in full sentences. */
  readonly fix: string;
  /** Whether a task may start despite the condition. A task whose local volume is on the node then tries to. */
  readonly mayStartTasks: boolean;
  /** Set if the condition matters only to tasks that use swarm networks or the routing mesh. */
  readonly affectsOnlyNetworks?: true;
}

const traits = {
  'disk-unwritable': {
    label: 'unwritable disk',
    fix: 'Check the kernel log of the node, and then repair or remount the file system.',
    mayStartTasks: false,
  },
  'disk-stalled': {
    label: 'stalled disk',
    fix: 'Check the kernel log, the I/O load and any network storage of the node.',
    mayStartTasks: false,
  },
  'disk-pressure': {
    label: 'disk pressure',
    fix: 'Run "docker system df" on the node, and remove what you do not need.',
    mayStartTasks: true,
  },
  'limit-reached': {
    label: 'no file descriptors or PIDs',
    fix: 'Find the process on the node that uses them up, or raise LimitNOFILE, TasksMax, fs.file-max or kernel.pid_max.',
    mayStartTasks: false,
  },
  'engine-unresponsive': {
    label: 'unresponsive engine',
    fix: 'Restart the Docker Engine of the node. With the embedded engine, check that runc and conmon work.',
    mayStartTasks: false,
  },
  'network-failing': {
    label: 'failing network setup',
    fix: 'Run "ruche doctor" on the node.',
    mayStartTasks: false,
  },
  'dns-failing': {
    label: 'failing service discovery',
    fix: 'Look for errors of netd in the daemon log of the node.',
    mayStartTasks: true,
  },
  'data-path-unreachable': {
    label: 'unreachable data path',
    fix: 'Allow the data path port (UDP 4789 by default) between the nodes, and run "ruche network doctor" on the node.',
    mayStartTasks: true,
    affectsOnlyNetworks: true,
  },
  'starts-stalled': {
    label: 'stalled task starts',
    fix: 'Check the daemon log, the load and the container runtime of the node.',
    // Only another attempt can show that the node has recovered.
    mayStartTasks: true,
  },
} as const satisfies Record<string, ConditionTraits>;

export type ConditionType = keyof typeof traits;
export const conditionTraits: Readonly<Record<ConditionType, ConditionTraits>> = traits;
export const conditionTypes = Object.keys(traits) as readonly ConditionType[];

/** Something that a live node cannot do. It has no time or counter, because every change is a Raft write. */
export interface NodeCondition {
  readonly Type: ConditionType;
  /** One line that names the cause. */
  readonly Message: string;
}

/** The maximum length of a condition's message, in characters. */
export const MAX_CONDITION_MESSAGE = 300;

/** The maximum number of unreachable peers that a node reports. */
export const MAX_UNREACHABLE_PEERS = 16;

const none: readonly NodeCondition[] = [];

/*
 * A manager of version 0.2.0 stores the fields that it does not know without validating them. The following functions
 * therefore check the stored report again, and ignore what is malformed.
 */

/** Returns the conditions of a node. A node that is not ready has none, because its last report may be outdated. */
export function conditionsOf(node: Node): readonly NodeCondition[] {
  const report = node.Description?.Internal;
  if (report === undefined || node.Status.State !== 'ready') return none;
  // Disk pressure keeps the field that version 0.2.0 reads and writes.
  const { Conditions, DiskPressure } = report;
  const isIsolated = node.Internal.IsIsolated === true && unreachablePeersOf(node)?.ReachesNone === true;
  if (Conditions === undefined && DiskPressure === undefined && !isIsolated) return none;
  const all = [
    ...(Array.isArray(Conditions) ? Conditions.slice(0, conditionTypes.length).filter(hasValidMessage) : none),
    ...(DiskPressure === undefined ? none : [diskPressureCondition(DiskPressure)]),
    ...(isIsolated ? [ISOLATED] : none),
  ];
  // This orders the conditions, and drops duplicates and unknown types.
  return conditionTypes.flatMap((type) => all.find(({ Type }) => Type === type) ?? []);
}

/** Returns the peers that a ready node cannot reach on the data path, if there are any. */
export function unreachablePeersOf({ Description, Status }: Node): UnreachablePeers | undefined {
  const report = Description?.Internal?.UnreachablePeers;
  if (Status.State !== 'ready' || !Array.isArray(report?.Nodes)) return undefined;
  const isValid = report.Nodes.length <= MAX_UNREACHABLE_PEERS && report.Nodes.every((id) => typeof id === 'string');
  return isValid ? report : undefined;
}

/** Returns why a ready node fails to record its logs or its usage, if it does. */
export function recordingErrorOf({ Description, Status }: Node, subject: keyof RecordingErrors): string | undefined {
  const error: unknown = Description?.Internal?.RecordingErrors?.[subject];
  return Status.State === 'ready' && typeof error === 'string' && isConditionMessage(error) ? error : undefined;
}

/** Reports whether a text is short and has no control characters or line breaks. */
function isConditionMessage(text: string): boolean {
  return text.length <= MAX_CONDITION_MESSAGE && !/[\p{C}\p{Zl}\p{Zp}]/u.test(text);
}

function hasValidMessage(condition: Partial<NodeCondition> | null): condition is NodeCondition {
  return typeof condition?.Message === 'string' && isConditionMessage(condition.Message);
}

/** The conditions that a node has at this moment, according to itself. */
export interface OwnHealth {
  readonly nodeId: NodeId;
  readonly conditions: readonly NodeCondition[];
  readonly diskPressure: DiskPressure | undefined;
}

/** Adds the local node's conditions to its stored object. A sole manager with a broken disk cannot store them. */
export function withOwnHealth(node: Node, own: OwnHealth | undefined): Node {
  if (own?.nodeId !== node.ID || (own.conditions.length === 0 && own.diskPressure === undefined)) return node;
  const { conditions: Conditions, diskPressure: DiskPressure } = own;
  const Internal = { ...node.Description?.Internal, Conditions, ...(DiskPressure && { DiskPressure }) };
  return { ...node, Description: { ...node.Description, Internal } };
}

const ISOLATED: NodeCondition = {
  Type: 'data-path-unreachable',
  Message: 'no other node responds to this node on the overlay networks',
};

function diskPressureCondition({ Path, Resource }: DiskPressure): NodeCondition {
  return { Type: 'disk-pressure', Message: `the file system of ${Path} is almost out of ${Resource}` };
}

/** Formats conditions for a message: `disk pressure: the file system of / is almost out of space`. */
export function describeConditions(conditions: readonly NodeCondition[]): string {
  return conditions.map(({ Type, Message }) => `${traits[Type].label}: ${Message}`).join('; ');
}

/** Returns the labels of conditions: `stalled disk, disk pressure`. */
export function labelConditions(conditions: readonly NodeCondition[]): string {
  return conditions.map(({ Type }) => traits[Type].label).join(', ');
}

/** Returns what an operator should do about conditions. */
export function fixConditions(conditions: readonly NodeCondition[]): string {
  return conditions.map(({ Type }) => traits[Type].fix).join(' ');
}
