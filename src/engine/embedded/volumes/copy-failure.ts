import type { RucheError } from '../../../base/index.ts';
import { volumeError } from './errors.ts';

/** A volume that an image's content was copied into. */
export interface CopyTarget {
  readonly name: string;
  /** Of all volumes. */
  readonly directory: string;
  /** Whether a device of its own is mounted there. */
  readonly isDevice: boolean;
}

/**
 * What a copy that failed means to its task, by what `cp` said. A full disk of the daemon is an outage, as it is for images: the same
 * start goes on when there is room. A device of the user's that is too small stays so, like all else: the task fails.
 */
export function copyFailure(why: string, { name, directory, isDevice }: CopyTarget): RucheError {
  if (!isDevice && /No space left on device|Disk quota exceeded/.test(why))
    return volumeError('volume-disk-full', { name, directory });
  return volumeError('volume-copy-failed', { name, why });
}
