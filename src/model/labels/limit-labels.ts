import { sizeType } from './option-types.ts';
import type { LabelRule } from './rule.ts';
import { positiveDurationType, wholeNumberType } from './value-types.ts';

const MAX_STACK_TASKS = 10_000_000;
/** The largest value that the kernel accepts for a cgroup. */
export const MAX_PIDS = 4_194_304;

const limit = { scope: 'cluster', privilege: 'none' } as const;

/** The limits on what operators can take from the resources that stacks share. Administrators are exempt. */
export const limitLabels = {
  'ruche.limits.stack-tasks': {
    ...limit,
    type: wholeNumberType('count', MAX_STACK_TASKS),
    default: '1000',
    description: 'Sets how many tasks an operator can give one stack.',
  },
  'ruche.limits.stack-addresses': {
    ...limit,
    type: wholeNumberType('percentage', 100),
    default: '50%',
    description:
      'Sets the share of the addresses of the ingress network, and of each other network outside a stack, that an operator can use for that stack.',
  },
  'ruche.limits.stack-uploads': {
    ...limit,
    type: sizeType,
    default: '20g',
    description: 'Sets the total size of the images and project files that an operator can upload for one stack.',
  },
  'ruche.limits.stop-time': {
    ...limit,
    type: positiveDurationType,
    default: '10m',
    description:
      'Sets the longest stop grace period, pre_stop timeout and drain timeout that an operator can choose. A task that has been stopping for longer is a problem in the status.',
  },
  'ruche.limits.task-pids': {
    ...limit,
    type: wholeNumberType('count', MAX_PIDS),
    default: '8192',
    description: 'Sets the highest limit on processes and threads that an operator can give a task.',
  },
} as const satisfies Record<string, LabelRule>;
