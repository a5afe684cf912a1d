/** Hides the docker CLI's notice about its legacy builder. */
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';

const NOTICE_START = 'DEPRECATED: The legacy builder is deprecated';

/**
 * Passes each line of the standard error of `docker build` to `write`, except for the notice about the legacy builder.
 * That notice advises the user to unset `DOCKER_BUILDKIT`, which Ruche sets for a builder that has no BuildKit.
 * It continues with indented lines, and ends with an empty one.
 */
export function forwardWithoutNotice(stderr: Readable, write: (text: string) => void): void {
  let isInNotice = false;
  createInterface({ input: stderr, crlfDelay: Number.POSITIVE_INFINITY }).on('line', (line) => {
    const belongsToNotice = line.startsWith(NOTICE_START) || (isInNotice && (line === '' || line.startsWith(' ')));
    isInNotice = belongsToNotice && line !== '';
    if (!belongsToNotice) write(`${line}\n`);
  });
}
