import { dataPlan } from '../plan/named-plans.ts';
import type { Seams } from '../world/seams.ts';
import type { Bug } from './bug.ts';
import { mapWrites } from './loop-wrappers.ts';

function dataBug(name: string, description: string, seams: Partial<Seams>): Bug {
  return { name, description, plan: dataPlan, seams: () => seams };
}

/** Bugs in the handling of volume records. */
export const dataBugs: readonly Bug[] = [
  dataBug('record-ends-with-service', 'a volume record is deleted with its last claim', {
    loops: mapWrites((change) => {
      const isReleased = change.kind === 'put' && change.table === 'volumeRecord' && change.object.Claims.length === 0;
      return isReleased ? { kind: 'remove', table: 'volumeRecord', id: change.object.ID } : change;
    }),
  }),
  dataBug('volume-created-on-demand', 'a task does not tell its node which data it expects', {
    toAgent(message) {
      if (message.kind !== 'assignments') return message;
      const tasks = message.assignments.tasks.map(({ Volumes: _volumes, ...task }) => task);
      return { ...message, assignments: { ...message.assignments, tasks } };
    },
  }),
];
