import { isDiskFull, measureDisk, type ReclaimSpace, reclaimSpaceForRetry } from '../os/index.ts';

/**
 * Lets the parts of a daemon that run out of disk space ask for more. The builder and the volume pool open before the node joins
 * a swarm, and only a member knows which containers and images it can do without.
 */
export class SpaceRequests {
  readonly #stateDirectory: string;
  #handler: ReclaimSpace | undefined;

  constructor(stateDirectory: string) {
    this.#stateDirectory = stateDirectory;
  }

  /** Sets the function that frees space, or `undefined` outside a swarm. */
  handleWith(handler: ReclaimSpace | undefined): void {
    this.#handler = handler;
  }

  readonly reclaimSpace: ReclaimSpace = async (directory, freeBytes) => await this.#handler?.(directory, freeBytes);

  /** Frees space in the state directory if `error` is due to a full disk, and returns whether there is more now. */
  readonly reclaimSpaceAfter = async (error: unknown): Promise<boolean> => {
    if (!isDiskFull(error)) return false;
    const { freeBytes } = await measureDisk(this.#stateDirectory);
    return await reclaimSpaceForRetry(this.reclaimSpace, this.#stateDirectory, freeBytes);
  };
}
