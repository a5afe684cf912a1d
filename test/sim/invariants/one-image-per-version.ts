import { pinDigest, pinOf, TASK_ID_LABEL } from '../../../src/model/index.ts';
import { templateKey } from '../../../src/store/index.ts';
import type { Invariant } from './invariant.ts';

const NAME = 'one-image-per-version';

/** Checks that the pin of a service version never changes, and that every container of the version uses it. */
export const oneImagePerVersion: Invariant = {
  name: NAME,
  description: 'all containers of a service version use the image that its tag was pinned to',
  observe: (world) => {
    const imageOfTask = new Map<string, string>();
    return {
      onContainerEvent: (host, { id, kind, labels }) => {
        const image = kind === 'created' ? host.engine.container(id)?.create.Image : undefined;
        if (image !== undefined) imageOfTask.set(labels[TASK_ID_LABEL] ?? '', image);
      },
      onCommit: ({ changes }) => {
        for (const changed of changes) {
          if (changed.table !== 'template' || changed.after === undefined) continue;
          const [before, after] = [pinOf(changed.before?.Image), pinOf(changed.after.Image)];
          if (before !== undefined && pinDigest(before) !== (after && pinDigest(after)))
            world.fail(NAME, `the pin of template ${changed.id} has changed`);
        }
      },
      onTick: (view) => {
        for (const [taskId, image] of view === undefined ? [] : imageOfTask) {
          const task = view?.get('task', taskId);
          // A manager that lags behind has not seen the container yet, and may not have the pin either.
          if (task !== undefined && !task.Status.ContainerStatus?.ContainerID) continue;
          imageOfTask.delete(taskId);
          const key = task && templateKey(task.ServiceID, task.Internal.SpecVersion);
          const expected = view?.get('template', key ?? '')?.Image;
          if (expected?.State === 'resolving') world.fail(NAME, `task ${taskId} did not wait for its pin`);
          if (expected?.State === 'pinned' && !image.endsWith(`@${pinDigest(expected.Pin)}`))
            world.fail(NAME, `task ${taskId} uses ${image} instead of ${pinDigest(expected.Pin)}`);
        }
      },
    };
  },
};
