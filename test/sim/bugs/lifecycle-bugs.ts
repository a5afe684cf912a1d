import { lifecyclePlan } from '../plan/named-plans.ts';
import type { Bug } from './bug.ts';

/** Bugs that make a routine node operation restart tasks. */
export const lifecycleBugs: readonly Bug[] = [
  {
    name: 'lost-stop-notification',
    description: 'a daemon that stops gracefully exits before it has notified its manager',
    plan: lifecyclePlan,
    seams: () => ({ toManager: (message) => (message.kind === 'stopping' ? undefined : message) }),
  },
  {
    name: 'rate-limited-renewals',
    description: 'the sessions that follow certificate renewals count toward the rate limit for flapping nodes',
    plan: lifecyclePlan,
    seams: () => ({ recordsRenewals: false }),
  },
];
