/**
 * As in Swarm, each task of a service from the docker CLI gets new anonymous volumes, and the engine deletes them with its
 * container. They may have the only copy of a database whose image declares a `VOLUME`, so their data goes to the trash.
 */
import type { AnonymousVolumes, RemovedContainer } from '../../agent/index.ts';
import { type Log, RucheError, Semaphore } from '../../base/index.ts';
import { isIgnoredMount, isScratchPath, normalPath, STACK_LABEL } from '../../model/index.ts';
import type { NodeCopies } from '../copies/node-copies.ts';
import type { HostEngines } from './directories.ts';
import { adoptAnonymous, isAnonymousName } from './staging.ts';

/** A service that keeps crashing must not flood the trash. The oldest copies stay, because they have the data of its long run. */
const MAX_COPIES_PER_PATH = 20;
const MAX_PATH_CHARACTERS_IN_NAME = 100;

export function anonymousVolumeKeeper(engines: HostEngines, copies: NodeCopies, log: Log): AnonymousVolumes {
  const lock = new Semaphore(1);

  async function keep({ id, service, labels }: RemovedContainer, path: string, signal: AbortSignal): Promise<void> {
    const Name = `${service}.anonymous.${path.slice(1, MAX_PATH_CHARACTERS_IN_NAME).replaceAll(/[^\w.-]/g, '-')}`;
    if (copies.trashedVolumes.filter(({ Trash }) => Trash.Volume === Name).length >= MAX_COPIES_PER_PATH) return;
    const stack = labels[STACK_LABEL];
    const volume = { Name, Labels: stack === undefined ? {} : { [STACK_LABEL]: stack } };
    // A crash between the two steps leaves a volume with this name, and the next attempt finishes the work.
    if (await adoptAnonymous(engines, { containerId: id, path, volume, isDryRun: false }, signal))
      await copies.trashAnonymous(Name, signal);
  }

  return {
    async moveToTrash(container, signal) {
      const { Mounts = [] } = (await engines.volumes.findContainer(container.id)) ?? {};
      const paths = Mounts.filter(({ Name = '', RW }) => RW && isAnonymousName(Name))
        .map(({ Destination = '' }) => normalPath(Destination))
        .filter((Target) => !isScratchPath(Target) && !isIgnoredMount({ Labels: container.labels }, { Target }));
      for (const path of paths) {
        try {
          await lock.run(() => keep(container, path, signal), signal);
        } catch (error) {
          // Such a volume can never be moved, as when it has a driver. The container must still be removed.
          if (!(error instanceof RucheError) || error.code !== 'volume-operation-refused') throw error;
          log.warn({ service: container.service, path, reason: error.message }, 'cannot keep an anonymous volume');
        }
      }
    },
  };
}
