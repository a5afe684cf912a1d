import type { Invariant } from './invariant.ts';

/** How an agent says that it was not told what it needs. No run removes a secret. */
const NOT_TOLD = /^the managers sent no specification|^secret \S+ not found/;

/** A task ends because of its image, its container or its machine, never because a message or a template was missing. */
export const noRefusalOfOurs: Invariant = {
  name: 'no-refusal-of-ours',
  about: 'no task is turned down because its node was not told what it needs',
  observe: (world) => ({
    committed: ({ changes }) => {
      for (const changed of changes) {
        if (changed.table !== 'task' || changed.after?.Status.Err === undefined) continue;
        const { ID, Status } = changed.after;
        if (NOT_TOLD.test(Status.Err ?? '')) world.fail('no-refusal-of-ours', `task ${ID}: ${Status.Err}`);
      }
    },
  }),
};
