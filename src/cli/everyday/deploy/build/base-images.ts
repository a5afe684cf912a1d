/** Lets one build of a project start from another, although no build gets its names before the plan is applied. */
import { resolve } from 'node:path';
import { type Stack, type StackBuild, selectServices } from '../../../../compose/index.ts';
import { normalImageTag } from '../../../../model/index.ts';
import { readIfExists } from '../../../../os/index.ts';
import { isRemote } from './arguments.ts';
import { deployBuildError } from './errors.ts';

/** Captures what precedes an image in `FROM`, `COPY --from` or `RUN --mount`, and the image. */
const IMAGE_REFERENCE =
  /(^[ \t]*FROM(?:\s+--\S+)*\s+(?=\S+(?:\s+AS\s+\S+)?[ \t]*$)|--from=|--mount=(?:\S*,)?from=)([^\s,]+)/gim;
const STAGE_NAME = /^[ \t]*FROM\s.*\sAS\s+(\S+)/gim;
const ARGUMENT = /^[ \t]*ARG\s+(\w+)=["']?([^\s"']*)/gim;
const VARIABLE = /\$\{(\w+)(?::-([^}]*))?\}|\$(\w+)/g;

/** Replaces the images that a Dockerfile refers to. The keys of `images` are results of `normalImageTag`. */
export function replaceImages(
  dockerfile: string,
  args: StackBuild['args'],
  images: ReadonlyMap<string, string>,
): string {
  const values = new Map(Object.entries(args ?? {}));
  const expand = (text: string) =>
    text.replaceAll(VARIABLE, (_match, braced, fallback = '', plain = '') => values.get(braced ?? plain) || fallback);
  for (const [, name = '', value = ''] of dockerfile.matchAll(ARGUMENT))
    if (!values.has(name)) values.set(name, expand(value));
  const stages = [...dockerfile.matchAll(STAGE_NAME)];
  return dockerfile.replaceAll(IMAGE_REFERENCE, (match, before: string, reference: string, offset: number) => {
    const name = expand(reference);
    const isStage = stages.some((stage) => stage.index < offset && stage[1]?.toLowerCase() === name.toLowerCase());
    const image = isStage ? undefined : images.get(normalImageTag(name));
    return image === undefined ? match : `${before}${image}`;
  });
}

/** Returns a build whose Dockerfile refers to the replacements in `images`, or the same build if it uses none of them. */
export async function withBaseImages(build: StackBuild, images: ReadonlyMap<string, string>): Promise<StackBuild> {
  if (images.size === 0 || isRemote(build.context)) return build;
  const { dockerfile = 'Dockerfile', ...others } = build;
  const path = resolve(build.context, dockerfile);
  // The builder reports a missing file.
  const original = build.dockerfile_inline ?? (await readIfExists(path)) ?? '';
  const replaced = replaceImages(original, build.args, images);
  if (replaced === original) return build;
  if ((await readIfExists(`${path}.dockerignore`)) !== undefined)
    throw deployBuildError('deploy-build-stopped', {
      reason: `${dockerfile} uses the image of another service, so ${dockerfile}.dockerignore would not apply; move its rules to .dockerignore`,
    });
  return { ...others, dockerfile_inline: replaced };
}

/** Reports whether `withBaseImages` would replace one of these images. */
export async function refersTo(build: StackBuild, names: readonly string[]): Promise<boolean> {
  const replacements = new Map(names.map((name) => [normalImageTag(name), 'scratch']));
  return (await withBaseImages(build, replacements)) !== build;
}

/**
 * Like `selectServices`, but adds the services from whose images the selected ones are built. The builder's own image of
 * that name may come from another branch or stack.
 */
export async function selectWithBases(stack: Stack, keys: readonly string[]): Promise<Stack> {
  const selected = selectServices(stack, keys);
  const builds = selected.services.flatMap(({ build }) => build ?? []);
  for (const other of stack.services) {
    if (other.build === undefined || selected.services.includes(other)) continue;
    const names = [other.build.image, ...(other.build.tags ?? [])];
    for (const build of builds) if (await refersTo(build, names)) return selectWithBases(stack, [...keys, other.key]);
  }
  return selected;
}

/** Sorts builds so that each follows those whose images its Dockerfile names. A cycle is broken at its first build. */
export async function inBuildOrder<T extends { readonly build: StackBuild; readonly names: readonly string[] }>(
  targets: readonly T[],
): Promise<T[]> {
  const sorted: T[] = [];
  const visited = new Set<T>();
  async function visit(target: T): Promise<void> {
    if (visited.has(target)) return;
    visited.add(target);
    for (const base of targets) if (!visited.has(base) && (await refersTo(target.build, base.names))) await visit(base);
    sorted.push(target);
  }
  for (const target of targets) await visit(target);
  return sorted;
}
