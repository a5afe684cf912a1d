import { TASK_ID_LABEL } from '../../../src/model/index.ts';
import type { Invariant } from './invariant.ts';

/** Checks that a task is only marked complete if its container exited with code 0. */
export const exitStatusAccurate: Invariant = {
  name: 'exit-status-accurate',
  description: 'a task whose container exited with an error is never marked complete',
  observe: (world) => {
    const exitCodes = new Map<string, number>();
    return {
      onContainerEvent: (host, { id, kind, labels }) => {
        const exitCode = kind === 'died' ? host.engine.container(id)?.inspect().State.ExitCode : undefined;
        if (exitCode !== undefined) exitCodes.set(labels[TASK_ID_LABEL] ?? '', exitCode);
      },
      onCommit: ({ changes }) => {
        for (const changed of changes) {
          if (changed.table !== 'task' || changed.after?.Status.State !== 'complete') continue;
          const exitCode = exitCodes.get(changed.id) ?? 0;
          if (exitCode !== 0)
            world.fail(
              'exit-status-accurate',
              `task ${changed.id} is complete, but its container exited with code ${exitCode}`,
            );
        }
      },
    };
  },
};
