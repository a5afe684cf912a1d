/** Translates the Compose key `build` to the arguments of `docker build` and to the parameters of `POST /build`. */
import { resolve } from 'node:path';
import { formatList } from '../../../../base/index.ts';
import type { StackBuild } from '../../../../compose/index.ts';
import type { Builder } from './builder.ts';

type BuilderKind = Builder['kind'];
type Parameter = [name: string, value: string];

/** How one sub-key takes effect. The functions are called only for a key that is present. */
interface KeyRule<Value> {
  /** Returns options in the form `--name=value`, in which no value can pass for another option. */
  readonly options?: (value: Value, build: StackBuild, kind: BuilderKind) => readonly string[];
  /** Returns the same as query parameters, for a builder other than BuildKit. */
  readonly query?: (value: Value, build: StackBuild) => Parameter[];
  /** Whether the options need BuildKit. */
  readonly needsBuildKit?: true;
  /** Explains why the value cannot take effect, if that is so. */
  readonly problem?: (value: Value, kind: BuilderKind) => string | undefined;
}

type Values = { [Key in keyof StackBuild]-?: NonNullable<StackBuild[Key]> };
type Rules = { readonly [Key in keyof Values]: KeyRule<Values[Key]> };

const single = (name: string) => (value: string) => [`--${name}=${value}`];
const repeated = (name: string) => (values: readonly string[]) => values.map((value) => `--${name}=${value}`);
const pairs = (name: string) => (values: Readonly<Record<string, string | null>>) =>
  Object.entries(values).map(([key, value]) => `--${name}=${key}=${value ?? ''}`);
const toggle = (option: string) => (isSet: boolean) => (isSet ? [option] : []);
const parameter =
  (name: string) =>
  (value: string | boolean | object): Parameter[] => [
    [name, typeof value === 'string' ? value : JSON.stringify(value)],
  ];

const NEEDS_BUILDKIT = 'this key needs BuildKit, which is Docker with the buildx plugin';

const attestation: KeyRule<string> = {
  problem: (value) => (value === 'false' ? undefined : 'the cluster stores no attestations; remove the key'),
};

/** The type requires a rule for every sub-key, so that a new one cannot be ignored. */
const rules: Rules = {
  image: { problem: (image) => (image.includes('@') ? 'the name of a built image cannot have a digest' : undefined) },
  // The context is the last argument. The caller builds each platform, and applies the tags.
  context: {},
  location: {},
  isInStackNetwork: {},
  platforms: {},
  tags: {},
  dockerfile: { options: (file, { context }) => [`--file=${isRemote(context) ? file : resolve(context, file)}`] },
  dockerfile_inline: { options: () => ['--file=-'] },
  args: { options: pairs('build-arg'), query: parameter('buildargs') },
  labels: { options: pairs('label'), query: parameter('labels') },
  target: { options: single('target'), query: parameter('target') },
  network: { options: single('network'), query: parameter('networkmode') },
  shm_size: { options: single('shm-size'), query: parameter('shmsize') },
  pull: { options: toggle('--pull'), query: parameter('pull') },
  no_cache: { options: toggle('--no-cache'), query: parameter('nocache') },
  extra_hosts: {
    options: (hosts) => hosts.map((host) => `--add-host=${host.replace('=', ':')}`),
    query: (hosts) => hosts.map((host) => ['extrahosts', host.replace('=', ':')]),
  },
  ulimits: {
    options: (limits) => ulimitsOf(limits).map(({ Name, Soft, Hard }) => `--ulimit=${Name}=${Soft}:${Hard}`),
    query: (limits) => parameter('ulimits')(ulimitsOf(limits)),
  },
  cache_from: {
    // With this option, the classic builder uses no other cache, not even that of the previous build.
    options: (sources, { image }, kind) => repeated('cache-from')(kind === 'classic' ? [image, ...sources] : sources),
    query: (sources, { image }) => parameter('cachefrom')([image, ...sources]),
    problem(sources, kind) {
      if (kind === 'embedded') return "the embedded engine uses only its node's cache; build with Docker";
      const hasType = sources.some((source) => source.includes('='));
      return kind === 'classic' && hasType ? 'without BuildKit, the entries must be image names' : undefined;
    },
  },
  isolation: { problem: (value) => (value === 'default' ? undefined : 'Linux has only the isolation "default"') },
  provenance: attestation,
  sbom: attestation,
  cache_to: { needsBuildKit: true, options: repeated('cache-to') },
  no_cache_filter: { needsBuildKit: true, options: repeated('no-cache-filter') },
  entitlements: { needsBuildKit: true, options: repeated('allow') },
  privileged: { needsBuildKit: true, options: toggle('--allow=security.insecure') },
  ssh: { needsBuildKit: true, options: (keys) => keys.map((key) => `--ssh=${key.replace(': ', '=')}`) },
  additional_contexts: {
    needsBuildKit: true,
    options: pairs('build-context'),
    problem: (contexts) =>
      Object.values(contexts).some((context) => context.startsWith('service:'))
        ? 'the image of another service cannot be a context; use a stage of the same Dockerfile'
        : undefined,
  },
  secrets: {
    options: (secrets) =>
      secrets.map((secret, index) => {
        const origin =
          'file' in secret ? ['type=file', `src=${secret.file}`] : ['type=env', `env=${secretVariable(index)}`];
        return `--secret=${[`id=${secret.id}`, ...origin].map(csvField).join(',')}`;
      }),
    problem(secrets, kind) {
      if (kind === 'classic' && secrets.length > 0) return NEEDS_BUILDKIT;
      const unset = secrets.flatMap((each) => ('variable' in each && each.content === undefined ? each.variable : []));
      return unset.length === 0 ? undefined : `set the variable ${formatList(unset)}`;
    },
  },
};

function ulimitsOf(limits: Values['ulimits']) {
  return Object.entries(limits).map(([Name, limit]) => {
    const { soft = 0, hard = 0 } = typeof limit === 'number' ? { soft: limit, hard: limit } : limit;
    return { Name, Soft: soft, Hard: hard };
  });
}

/** Returns the variables that pass the values of a build's secrets to the docker CLI. */
export function secretEnvironment({ secrets }: StackBuild): Record<string, string> {
  const entries = secrets.flatMap((secret, index) =>
    'variable' in secret ? [[secretVariable(index), new TextDecoder().decode(secret.content)] as const] : [],
  );
  return Object.fromEntries(entries);
}

/** The Compose file does not choose the name, because a variable such as `DOCKER_HOST` would redirect the docker CLI. */
function secretVariable(index: number): string {
  return `RUCHE_BUILD_SECRET_${index}`;
}

/** Reports whether a context is a URL. The loader has made every other context an absolute path. */
export function isRemote(context: string): boolean {
  return !context.startsWith('/');
}

/**
 * Translates a build for one kind of builder.
 *
 * @returns The options of `docker build` without the platform and the context, and the equivalent query. They must not be used unless `problems`
 *   is empty. Each problem starts with its sub-key.
 */
export function translateBuild(
  build: StackBuild,
  kind: BuilderKind,
): { options: string[]; query: Parameter[]; problems: string[] } {
  const options: string[] = [];
  const query: Parameter[] = [];
  const problems: string[] = [];
  const apply = <Key extends keyof Values>(key: Key) => {
    const value = (build as Partial<Values>)[key];
    if (value === undefined) return;
    const rule: KeyRule<Values[Key]> = rules[key];
    const own = rule.options?.(value, build, kind) ?? [];
    const isUnsupported = rule.needsBuildKit && own.length > 0 && kind !== 'buildkit';
    const problem = isUnsupported ? NEEDS_BUILDKIT : undefined;
    const reason = rule.problem?.(value, kind) ?? problem;
    if (reason !== undefined) problems.push(`${key}: ${reason}`);
    options.push(...own);
    query.push(...(rule.query?.(value, build) ?? []));
  };
  for (const key of Object.keys(rules)) apply(key as keyof Values);
  return { options, query, problems };
}

/** Buildx reads the value of `--secret` as a CSV record. */
function csvField(text: string): string {
  return /[",\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}
