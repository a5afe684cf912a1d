import { TASK_ID_LABEL } from '../../../src/model/index.ts';
import type { Invariant } from './invariant.ts';

/** A task is complete only when its container ended well. */
export const endsToldTruly: Invariant = {
  name: 'ends-told-truly',
  about: 'a task whose container ended with an error is never said to be complete',
  observe: (world) => {
    const exitCodes = new Map<string, number>();
    return {
      container: (host, { id, kind, labels }) => {
        const exitCode = kind === 'died' ? host.engine.container(id)?.inspect().State.ExitCode : undefined;
        if (exitCode !== undefined) exitCodes.set(labels[TASK_ID_LABEL] ?? '', exitCode);
      },
      committed: ({ changes }) => {
        for (const changed of changes) {
          if (changed.table !== 'task' || changed.after?.Status.State !== 'complete') continue;
          const exitCode = exitCodes.get(changed.id) ?? 0;
          if (exitCode !== 0)
            world.fail('ends-told-truly', `task ${changed.id} is complete, its container ended with ${exitCode}`);
        }
      },
    };
  },
};
