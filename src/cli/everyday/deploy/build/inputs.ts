/** Decides which images must be built, by comparing their inputs with those of the running revision. See docs/design/checkouts.md. */
import { hash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { compareText, formatList, messageOf } from '../../../../base/index.ts';
import type { StackBuild } from '../../../../compose/index.ts';
import type { CatalogImage } from '../../../../contract/index.ts';
import { contextSources, emptyArguments, sourceImages } from '../../../../images/index.ts';
import { type BuildRecord, normalImageTag, type PullPolicy } from '../../../../model/index.ts';
import type { Checkout } from '../checkout/checkout.ts';
import { isRemote } from './arguments.ts';
import { type BaseVersion, findBaseVersion, hasTriggers, inspectImage, type LocalImage } from './base-versions.ts';
import type { Builder } from './builder.ts';
import { readDockerfile, selectFiles } from './context.ts';
import type { ContextReader } from './context-reader.ts';
import { type ContextSummary, readFilter, summarizeContext } from './summary.ts';
import { taggedImageOf, tagOf } from './tags.ts';
import type { Target } from './targets.ts';

export interface InputFlags {
  readonly build?: boolean;
  /** False with `--no-cache`. */
  readonly cache?: boolean;
  readonly pull?: PullPolicy;
}

/** What a build takes from outside its context. */
interface ExternalInputs {
  /** The base images that the project does not build, by `normalImageTag`. A reference with a digest needs no entry. */
  readonly bases: ReadonlyMap<string, BaseVersion>;
  /** The base images that earlier targets build. */
  readonly projectBases: readonly string[];
  /** Whether a base image is known to have `ONBUILD` triggers, which can read any file. */
  readonly basesHaveTriggers: boolean;
  /** Why these inputs cannot be compared, after the word "because". The image is then built, and no bases are listed. */
  readonly rebuildCause?: string;
}

export interface Inputs extends ExternalInputs {
  readonly dockerfileText: string;
  /** The paths that the build reads from its context, or `undefined` if it may read any. */
  readonly sources: readonly string[] | undefined;
  readonly context: ContextSummary;
  /** The arguments that the Dockerfile declares, and that get no value. */
  readonly emptyArguments: readonly string[];
  /** The ignored paths that the deployed build has read, and that this one would read if the checkout had them. */
  readonly missing: readonly string[];
}

export type Decision =
  | { readonly action: 'keep'; readonly target: Target; readonly inputs: Inputs; readonly tag: string }
  /** `cause` follows the word "because". Without `inputs`, the next deployment builds the image too. */
  | { readonly action: 'build'; readonly target: Target; readonly inputs?: Inputs; readonly cause: string };

/** The tag of each earlier target by its names, or `undefined` if it has yet to be built. */
type ProjectTags = ReadonlyMap<string, string | undefined>;

/** Takes the targets of one stack in the order of their builds. */
export class BuildPlanner {
  readonly #builder: Builder;
  readonly #checkout: Checkout;
  readonly #reader: ContextReader;
  readonly #catalog: readonly CatalogImage[];
  readonly #flags: InputFlags;
  readonly #projectTags = new Map<string, string | undefined>();
  readonly #lookups = new Map<string, Promise<BaseVersion>>();
  readonly #localImages = new Map<string, Promise<LocalImage | undefined>>();
  #projectHasTriggers = false;

  constructor(
    builder: Builder,
    checkout: Checkout,
    reader: ContextReader,
    catalog: readonly CatalogImage[],
    flags: InputFlags,
  ) {
    this.#builder = builder;
    this.#checkout = checkout;
    this.#reader = reader;
    this.#catalog = catalog;
    this.#flags = flags;
  }

  async decide(target: Target): Promise<Decision> {
    const decision = await this.#examine(target);
    for (const name of target.names)
      this.#projectTags.set(normalImageTag(name), decision.action === 'keep' ? decision.tag : undefined);
    return decision;
  }

  async #examine(target: Target): Promise<Decision> {
    if (isRemote(target.build.context)) return { action: 'build', target, cause: 'it has a remote context' };
    let inputs: Inputs;
    try {
      inputs = await this.#readInputs(target);
    } catch (error) {
      // The builder may succeed anyway, as with a newer syntax or an unreadable file that it does not need.
      return { action: 'build', target, cause: describeUnknown(error) };
    }
    const build = (cause: string): Decision => ({ action: 'build', target, inputs, cause });
    if (inputs.rebuildCause !== undefined) return build(inputs.rebuildCause);
    if (this.#flags.cache === false) return build('of --no-cache');
    if (this.#flags.build) return build('of --build');

    const records = this.#recordsOf(target);
    if (records.some(({ Context }) => !Context)) return build('the stack has no record of its inputs');
    const current = recordOf(target, inputs, this.#projectTags);
    const changes = new Set(records.flatMap((record) => changedInputs(record, current, inputs)));
    for (const path of inputs.missing) if (this.#checkout.removes(join(target.build.context, path))) changes.add(path);
    if (changes.size > 0) return build(`of changes to ${formatList([...changes])}`);

    const tag = records[0]?.Image?.split(':').at(-1) ?? '';
    if (target.services.some((service, index) => taggedImageOf(service, tag) !== records[index]?.Image))
      return build('the deployed image has another name');
    return this.#hasCopy(tag) ? { action: 'keep', target, inputs, tag } : build('no manager has the deployed image');
  }

  #recordsOf({ services }: Target): BuildRecord[] {
    return services.map(({ spec }) => this.#checkout.deployed.Record?.Builds?.[spec.Name ?? ''] ?? {});
  }

  /** It also reads the context of an image that is built in any case, because that image must not lose files unnoticed. */
  async #readInputs(target: Target): Promise<Inputs> {
    const dockerfileText = await readDockerfile(target.build);
    if (/^\s*ONBUILD\s/im.test(dockerfileText)) this.#projectHasTriggers = true;
    const external = await this.#readExternalInputs(target, dockerfileText).catch((error: unknown) =>
      incomparableInputs(describeUnknown(error)),
    );
    const mayReadAnything = this.#projectHasTriggers || external.basesHaveTriggers;
    const sources = mayReadAnything ? undefined : contextSources(dockerfileText);
    const context = await summarizeContext(target.build, this.#reader, this.#checkout.repository, sources);
    const missing = await this.#findMissing(target, sources);
    const given = Object.keys(target.build.args ?? {});
    return {
      ...external,
      dockerfileText,
      sources,
      context,
      missing,
      emptyArguments: emptyArguments(dockerfileText, given),
    };
  }

  async #readExternalInputs(target: Target, dockerfileText: string): Promise<ExternalInputs> {
    const key = keyThatAlwaysBuilds(target);
    if (key !== undefined) return incomparableInputs(`it has ${key}`);

    const { build, platforms } = target;
    const given = Object.fromEntries(Object.entries(build.args ?? {}).map(([name, value]) => [name, value ?? '']));
    const ofBuilder = platformArguments('BUILD', `linux/${this.#builder.architecture}`);
    const references = platforms.flatMap((platform) => {
      const args = { ...ofBuilder, ...platformArguments('TARGET', platform), ...given };
      return sourceImages(dockerfileText, args, build.target);
    });
    const names = [...new Set(references.filter((reference) => !reference.includes('@')).map(normalImageTag))];
    const external = names.filter((name) => !this.#projectTags.has(name));
    const bases = await Promise.all(external.map(async (name) => [name, await this.#lookUp(name)] as const));
    const projectBases = names.filter((name) => this.#projectTags.has(name));
    const pinned = references.filter((reference) => reference.includes('@'));
    const triggers = await Promise.all(
      [...external, ...pinned].map(async (name) => hasTriggers(name, await this.#inspect(name))),
    );
    return { bases: new Map(bases), projectBases, basesHaveTriggers: triggers.includes(true) };
  }

  async #findMissing(target: Target, sources: Inputs['sources']): Promise<string[]> {
    const recorded = new Set(this.#recordsOf(target).flatMap(({ IgnoredFiles = {} }) => Object.keys(IgnoredFiles)));
    const isRead = readFilter(await selectFiles(target.build), sources);
    return [...recorded].filter((path) => isRead(path) && !existsSync(join(target.build.context, path)));
  }

  #inspect(name: string): Promise<LocalImage | undefined> {
    return this.#localImages.getOrInsertComputed(name, () => inspectImage(this.#builder, name));
  }

  async #lookUp(name: string): Promise<BaseVersion> {
    const version = await this.#lookups.getOrInsertComputed(name, async () =>
      findBaseVersion(this.#builder, name, await this.#inspect(name), this.#flags.pull),
    );
    if (version.warning !== undefined) this.#checkout.warnings.add(version.warning);
    return version;
  }

  /** A tag is derived from image IDs, so it shows whether someone has moved it. The catalog lists a node's image under one name. */
  #hasCopy(tag: string): boolean {
    const taggedIn = (stack: string) =>
      this.#catalog.filter(({ Stack, Name }) => Stack === stack && Name.endsWith(`:${tag}`));
    // A preview's own image hides that of its stack.
    const own = taggedIn(this.#checkout.stack);
    const tagged = own.length > 0 ? own : taggedIn(this.#checkout.deployedStack);
    const isIntact = (variants: CatalogImage[]) =>
      tagOf(variants.map(({ ID }) => ID)) === tag && variants.every(({ Copies }) => Copies.length > 0);
    return tagged.length > 0 && [...Map.groupBy(tagged, ({ Name }) => Name).values()].every(isIntact);
  }
}

/** Returns what a revision records about the inputs of a build. */
export function recordOf(
  target: Target,
  { dockerfileText, context, bases, projectBases }: Inputs,
  tags: ProjectTags,
): BuildRecord {
  const versions = [
    ...Array.from(bases, ([name, { digest }]) => [name, digest]),
    ...projectBases.map((name) => [name, tags.get(name) ?? '']),
  ];
  return {
    Context: context.digest,
    Dockerfile: hash('sha256', dockerfileText),
    ...ignoredFilesRecord(context),
    Options: hashOptions(target.build),
    Platforms: [...target.platforms],
    BaseImages: Object.fromEntries(versions),
  };
}

/** Returns the part of a record by which another checkout detects missing files. It never suffices to keep an image. */
export function ignoredFilesRecord(context: ContextSummary | undefined): BuildRecord {
  return context?.ignored.size ? { IgnoredFiles: Object.fromEntries(context.ignored) } : {};
}

function incomparableInputs(rebuildCause: string): ExternalInputs {
  return { bases: new Map(), projectBases: [], basesHaveTriggers: false, rebuildCause };
}

function describeUnknown(error: unknown): string {
  return `its inputs are unknown: ${messageOf(error)}`;
}

function changedInputs(deployed: BuildRecord, current: BuildRecord, { bases, context, missing }: Inputs): string[] {
  const changes: string[] = [];
  if (deployed.Dockerfile !== current.Dockerfile) changes.push('the Dockerfile');
  if (deployed.Context !== current.Context) changes.push('the files in its context');
  const ignoredBefore = new Map(Object.entries(deployed.IgnoredFiles ?? {}));
  for (const path of new Set([...ignoredBefore.keys(), ...context.ignored.keys()]))
    if (ignoredBefore.get(path) !== context.ignored.get(path) && !missing.includes(path)) changes.push(path);
  if (deployed.Options !== current.Options) changes.push('its arguments or options');
  if (deployed.Platforms?.join() !== current.Platforms?.join()) changes.push('its platforms');
  for (const [name, version] of Object.entries(current.BaseImages ?? {})) {
    const isSame = version !== '' && deployed.BaseImages?.[name] === version;
    if (!isSame && bases.get(name)?.kind !== 'unchecked') changes.push(`the base image ${name}`);
  }
  return changes;
}

function keyThatAlwaysBuilds({ build, services }: Target): string | undefined {
  if (build.pull) return '"pull"';
  if (build.no_cache) return '"no_cache"';
  if (build.no_cache_filter?.length) return '"no_cache_filter"';
  if (Object.keys(build.additional_contexts ?? {}).length > 0) return '"additional_contexts"';
  return services.some(({ pullPolicy }) => pullPolicy === 'build') ? '"pull_policy: build"' : undefined;
}

/** Every key counts unless it is named here. As in BuildKit's cache, the values of secrets do not. */
function hashOptions(build: StackBuild): string {
  const { context, dockerfile, dockerfile_inline, platforms, ...others } = build;
  const { image, tags, location, cache_from, cache_to, ssh, secrets, isInStackNetwork, ...options } = others;
  return hash('sha256', JSON.stringify({ ...options, secrets: secrets.map(({ id }) => id) }, withSortedKeys));
}

function withSortedKeys(_key: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => compareText(a, b)));
}

function platformArguments(prefix: 'BUILD' | 'TARGET', platform: string): Record<string, string> {
  const [OS = '', ARCH = '', VARIANT = ''] = platform.split('/');
  const values = Object.entries({ PLATFORM: platform, OS, ARCH, VARIANT });
  return Object.fromEntries(values.map(([name, value]) => [prefix + name, value]));
}
