import { COMMAND, quoteCommand } from '../../commands/index.ts';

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
    fix: 'If the disk is full, free some space. Otherwise, check the kernel log, and repair or remount the file system.',
    mayStartTasks: false,
  },
  'disk-stalled': {
    label: 'stalled disk',
    fix: 'Check the kernel log, the I/O load and any network storage of the node.',
    mayStartTasks: false,
  },
  'disk-pressure': {
    label: 'disk pressure',
    fix: `Run "${COMMAND.dockerSystemDf}" on the node and "${COMMAND.volumeLs} --trash", and remove what you do not need.`,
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
    fix: `Run ${quoteCommand({ Kind: 'check-host' })} on the node.`,
    mayStartTasks: false,
  },
  'dns-failing': {
    label: 'failing service discovery',
    fix: 'Look for errors of netd in the daemon log of the node.',
    mayStartTasks: true,
  },
  'data-path-unreachable': {
    label: 'unreachable data path',
    fix: `Allow the data path ports (UDP 4789 to 4791 by default) between the nodes, and run ${quoteCommand({ Kind: 'check-network' })} on the node.`,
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
