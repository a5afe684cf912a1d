import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export const EXAMPLE = join(import.meta.dirname, '../../examples/slip-poule');

/** v0.0.3 and v3.0.0 fail their health checks, v4.0.0 tells a secret. */
export const VERSIONS = {
  slip: ['v0.0.1', 'v0.0.2', 'v0.0.3', 'v1.0.0', 'v2.0.0', 'v3.0.0', 'v4.0.0'],
  poule: ['v0.0.1'],
};

/** One talk spells them this way, another that way. */
export function namesOf(program: string, version: string): readonly string[] {
  return ['ippontrain', 'ippontain'].map((owner) => `${owner}/${program}:${version}`);
}

/** Of each image: says of what it was made. */
export const SOURCES_LABEL = 'slip-poule.sources';

/** With the version, for somebody may have given its name to another. */
export function labelOf(program: string, version: string, stamp: string): string {
  return `${program}:${version}@${stamp}`;
}

/** Another one with other files of the example, another way to pack them, or another Node.js. */
export function stampOfSources(): string {
  const files = [EXAMPLE, import.meta.dirname].flatMap((folder) =>
    readdirSync(folder, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => join(parentPath, name)),
  );
  const hash = createHash('sha256').update(process.version);
  for (const file of files.sort()) hash.update(file).update(readFileSync(file));
  return hash.digest('hex');
}

/** What matters here of `GET /images/json`. */
export interface ShownImage {
  readonly RepoTags?: readonly string[] | null;
  readonly Labels?: Readonly<Record<string, string>> | null;
}

/** Whether each name of the demo leads to an image that was made of these sources. */
export function areAllAmong(images: readonly ShownImage[], stamp: string): boolean {
  const labels = new Map(
    images.flatMap(({ RepoTags, Labels }) => (RepoTags ?? []).map((name) => [name, Labels?.[SOURCES_LABEL]] as const)),
  );
  return Object.entries(VERSIONS).every(([program, versions]) =>
    versions.every((version) =>
      namesOf(program, version).every((name) => labels.get(name) === labelOf(program, version, stamp)),
    ),
  );
}
