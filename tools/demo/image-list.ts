import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export const EXAMPLE = join(import.meta.dirname, '../../examples/slip-poule');

/** v0.0.3 and v3.0.0 fail their health checks, and v4.0.0 displays a secret. */
export const VERSIONS = {
  slip: ['v0.0.1', 'v0.0.2', 'v0.0.3', 'v1.0.0', 'v2.0.0', 'v3.0.0', 'v4.0.0'],
  poule: ['v0.0.1'],
  notes: ['v0.0.1'],
};

/** Returns the image's names under both owner spellings that the talks use. */
export function imageNames(program: string, version: string): readonly string[] {
  return ['ippontrain', 'ippontain'].map((owner) => `${owner}/${program}:${version}`);
}

/** The image label that records which sources an image was built from. */
export const SOURCES_LABEL = 'slip-poule.sources';

/**
 * Returns the value of the sources label. It includes the version, because a user may have moved the tag to another
 * image.
 */
export function sourcesLabelValue(program: string, version: string, stamp: string): string {
  return `${program}:${version}@${stamp}`;
}

/** Returns a hash that changes with the example's files, the packing code or the Node.js version. */
export function sourceFingerprint(): string {
  const files = [EXAMPLE, import.meta.dirname].flatMap((folder) =>
    readdirSync(folder, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => join(parentPath, name)),
  );
  const hash = createHash('sha256').update(process.version);
  for (const file of files.sort()) hash.update(file).update(readFileSync(file));
  return hash.digest('hex');
}

/** The fields of `GET /images/json` that the demo uses. */
export interface ApiImage {
  readonly RepoTags?: readonly string[] | null;
  readonly Labels?: Readonly<Record<string, string>> | null;
}

/** Returns whether every demo image name refers to an image built from these sources. */
export function hasCurrentImages(images: readonly ApiImage[], stamp: string): boolean {
  const labels = new Map(
    images.flatMap(({ RepoTags, Labels }) => (RepoTags ?? []).map((name) => [name, Labels?.[SOURCES_LABEL]] as const)),
  );
  return Object.entries(VERSIONS).every(([program, versions]) =>
    versions.every((version) =>
      imageNames(program, version).every((name) => labels.get(name) === sourcesLabelValue(program, version, stamp)),
    ),
  );
}
