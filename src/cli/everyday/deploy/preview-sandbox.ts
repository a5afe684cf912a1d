/**
 * Keeps the project of a preview away from its caller's environment, files and credentials. That project is unreviewed,
 * and whatever the client reads for it ends up in containers that its author controls. See docs/design/previews.md.
 */
import { existsSync, realpathSync } from 'node:fs';
import { relative, sep } from 'node:path';
import { formatList } from '../../../base/index.ts';
import {
  type ProjectRequest,
  type Stack,
  type StackBuild,
  type StackService,
  traceVariables,
} from '../../../compose/index.ts';
import { printable } from '../../shared/output.ts';
import { isRemote } from './build/arguments.ts';
import { deployCliError } from './errors.ts';
import { isInside, pathsSentBy, repositoryOf } from './outside-files.ts';

/** These variables choose the project and its files, like options of the command. They hold no credentials. */
const PROJECT_VARIABLES = [
  'COMPOSE_DISABLE_ENV_FILE',
  'COMPOSE_ENV_FILES',
  'COMPOSE_FILE',
  'COMPOSE_PATH_SEPARATOR',
  'COMPOSE_PROFILES',
  'COMPOSE_PROJECT_NAME',
  'PWD',
];

/** The other types of caches make buildx send the caller's credentials, to an address that the project can choose. */
const LOCAL_CACHE = /^type=(local|inline)(,(src|dest|mode|tag|compression|ignore-error)=[^,"\r\n]*)*$/;
/** Reading a cache from a registry is like pulling a base image. */
const REGISTRY_CACHE = /^(type=registry,ref=)?[^,="\r\n]+$/;

export interface SandboxOptions {
  readonly workingDirectory: string;
  /** The directory of the first `--file`, or else the working directory. */
  readonly directory: string;
  /** The absolute paths of the files that the caller has named in options. */
  readonly namedFiles: readonly string[];
  readonly environment: ReadonlyMap<string, string>;
  /** The names of the variables of `environment` that the caller passes on. */
  readonly passedVariables: readonly string[];
}

export class PreviewSandbox {
  /** The part of the caller's environment that the project sees. */
  readonly variables: ReadonlyMap<string, string>;
  readonly #environment: ReadonlyMap<string, string>;
  /** The real path of the checkout. The project has no say in it, although its `.env` can name Compose files elsewhere. */
  readonly #root: string;
  readonly #namedFiles: ReadonlySet<string>;

  constructor({ workingDirectory, directory, namedFiles, environment, passedVariables }: SandboxOptions) {
    const names = new Set([...PROJECT_VARIABLES, ...passedVariables]);
    this.variables = new Map([...environment].filter(([name]) => names.has(name)));
    this.#environment = environment;
    // The working directory comes first, because the branch may have replaced `directory` with a link to another repository.
    const start = isInside(directory, workingDirectory) ? workingDirectory : directory;
    const checkout = repositoryOf(start) ?? repositoryOf(directory) ?? directory;
    this.#root = existsSync(checkout) ? realpathSync(checkout) : checkout;
    // For the same reason, naming a file of the checkout does not allow the target of a link in its place.
    this.#namedFiles = new Set(namedFiles.filter((path) => !isInside(path, checkout)));
  }

  /**
   * Call this before a file is read, because even an error can quote it.
   *
   * @throws {RucheError} `preview-project-unsafe` if the path leads out of the checkout, or to Git's own files, which can hold a token.
   */
  checkPath(path: string): void {
    if (this.#namedFiles.has(path) || !existsSync(path)) return;
    const real = realpathSync(path);
    const isGitFile = relative(this.#root, real).toLowerCase().split(sep).includes('.git');
    if (isInside(real, this.#root) && !isGitFile) return;
    const link = real === path ? '' : ` through ${path}`;
    throw unsafe(`use ${real}${link}; it gets only the files of the checkout in ${this.#root}, without .git`);
  }

  /** Returns a warning if the project refers to variables that the caller has, but does not pass on. */
  describeHiddenVariables(request: ProjectRequest): string | undefined {
    const used = [...traceVariables(request).traces.keys()];
    const hidden = used.filter((name) => this.#environment.has(name) && !request.variables.has(name)).sort();
    if (hidden.length === 0) return undefined;
    return `Warning: A preview does not get ${formatList(hidden)} from your environment. If its author may read such a variable, add --pass-env NAME.`;
  }

  /**
   * Checks the directories that a stack uploads, and what its builds may do on the caller's machine.
   *
   * @throws {RucheError} `preview-project-unsafe`
   */
  checkStack(stack: Stack, { isBuilt }: { readonly isBuilt: boolean }): void {
    const withoutBuild = ({ build: _unused, ...service }: StackService): StackService => service;
    const services = isBuilt ? stack.services : stack.services.map(withoutBuild);
    for (const { key, build } of services) {
      const [setting] = build === undefined ? [] : unsafeBuildSettings(build);
      if (setting !== undefined)
        throw unsafe(
          `build ${key} with ${setting}, which would use this machine's credentials or network; remove that in an override file, or build the image yourself and deploy with --no-build`,
        );
    }
    for (const path of pathsSentBy(services)) this.checkPath(path);
  }
}

function unsafe(action: string) {
  return deployCliError('preview-project-unsafe', { action: printable(action) });
}

function* unsafeBuildSettings(build: StackBuild): Generator<string> {
  if (build.ssh?.length) yield '"ssh"';
  if (build.privileged) yield '"privileged"';
  if (build.entitlements?.length) yield '"entitlements"';
  if (!['default', 'none'].includes(build.network ?? 'default')) yield `the network ${build.network}`;
  // Git would log in as the caller, and `oci-layout://` names a local directory.
  for (const context of [build.context, ...Object.values(build.additional_contexts ?? {})])
    if (isRemote(context) && !context.startsWith('docker-image://')) yield `the context ${context}`;
  for (const cache of build.cache_to ?? []) if (!LOCAL_CACHE.test(cache)) yield `the cache ${cache}`;
  for (const cache of build.cache_from ?? [])
    if (!LOCAL_CACHE.test(cache) && !REGISTRY_CACHE.test(cache)) yield `the cache ${cache}`;
}
