import type { Invariant } from './invariant.ts';

/**
 * Matches the errors that an agent reports when it did not receive a template or a secret. The workload never removes
 * secrets.
 */
const MISSING_DEPENDENCY = /^the manager did not send spec version|^secret \S+ not found/;

/**
 * Checks that tasks only fail because of their image, container or host, and never because a message or a template was
 * missing.
 */
export const noInternalRejection: Invariant = {
  name: 'no-internal-rejection',
  description: 'no task is rejected because its node did not receive a template or a secret',
  observe: (world) => ({
    onCommit: ({ changes }) => {
      for (const changed of changes) {
        if (changed.table !== 'task' || changed.after?.Status.Err === undefined) continue;
        const { ID, Status } = changed.after;
        if (MISSING_DEPENDENCY.test(Status.Err ?? '')) world.fail('no-internal-rejection', `task ${ID}: ${Status.Err}`);
      }
    },
  }),
};
