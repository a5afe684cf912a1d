/** Records a project, so that a later client can translate it again without a checkout. See docs/design/checkouts.md. */
import { decodeText, formatBytes } from '../../base/index.ts';
import {
  equalCanonical,
  MAX_STORED_PROJECT_BYTES,
  PROJECT_DIRECTORIES_LABEL,
  payloadKey,
  type StoredFile,
  type StoredProject,
  type StoredService,
  UNTRACKED_FILES_LABEL,
} from '../../model/index.ts';
import { problemsOf } from '../diagnostics.ts';
import type { FileInfo, ProjectFiles } from '../files.ts';
import { loadProject, type Project, type ProjectRequest } from '../load/project.ts';
import { entriesOf, itemsOf, type Tree, textOf } from '../load/tree.ts';
import type { PathOptions } from '../translate/context.ts';
import type { Stack, StackService } from '../translate/stack.ts';
import type { ProjectInputs } from './project-inputs.ts';
import { describeBuild, describeMounts, StoredInputs, WITHHELD_VALUE } from './stored-project.ts';

/** Remembers which files were found and read. */
export class RecordedFiles implements ProjectFiles {
  readonly found = new Map<string, FileInfo>();
  readonly contents = new Map<string, Uint8Array>();
  readonly #files: ProjectFiles;

  constructor(files: ProjectFiles) {
    this.#files = files;
  }

  stat(path: string): FileInfo | undefined {
    const info = this.#files.stat(path);
    if (info !== undefined) this.found.set(path, info);
    return info;
  }

  read(path: string): Uint8Array {
    const content = this.#files.read(path);
    this.contents.set(path, content);
    return content;
  }
}

/** The steps from the files of a project to the stack that a client deploys. */
export interface Translated {
  readonly request: ProjectRequest;
  readonly project: Project;
  /** The files through which the project was loaded, and those through which it was translated. */
  readonly loadedFiles: RecordedFiles;
  readonly files: RecordedFiles;
  readonly link: PathOptions['link'];
  /** The result of `translateProject`. */
  readonly translated: Stack;
  /** The selected services, with their built images and the files of their directories. */
  readonly sent: Stack;
  readonly isPasted?: boolean;
}

/**
 * Sets `inputs.project`. The variables and the builds must have been recorded.
 *
 * A stored project is translated once as a later client would do it, and is kept only if that gives the same services.
 * So a change of one variable can never change anything else.
 */
export function storeProject(inputs: ProjectInputs, steps: Translated): void {
  const stored = describeProject(inputs, steps);
  const earlier = inputs.deployed.Record?.Project;
  // The services that a partial deployment leaves out still run what the earlier files and values have made of them.
  const keepsOthers = earlier !== undefined && hasSameSources(earlier, stored) && hasSameVariableFiles(inputs);
  if (steps.sent.isPartial && !keepsOthers) {
    // A service of another profile, as in `ruche run`, is no part of the earlier project, which therefore still holds.
    const isApart = steps.sent.services.every(({ spec }) => !Object.hasOwn(earlier?.Services ?? {}, spec.Name ?? ''));
    if (earlier !== undefined && isApart && hasSameVariableFiles(inputs)) inputs.project = earlier;
    return;
  }

  const result = withServices(inputs, steps, stored);
  if ('project' in result) inputs.project = result.project;
  else inputs.notes.add(`The cluster cannot keep the Compose files, because ${result.obstacle}.`);
}

function withServices(
  inputs: ProjectInputs,
  steps: Translated,
  stored: StoredProject,
): { readonly project: StoredProject } | { readonly obstacle: string } {
  const earlier = inputs.deployed.Record?.Project;
  const repeated = translateAgain(inputs, stored);
  const specsOf = ({ services }: Stack) => services.map(({ spec }) => spec);
  if (repeated === undefined || !equalCanonical(specsOf(repeated.stack), specsOf(steps.translated)))
    return { obstacle: 'they give other services without this checkout' };

  const entries = repeated.stack.services.flatMap((service) => {
    const name = service.spec.Name ?? '';
    const sent = steps.sent.services.find(({ key }) => key === service.key);
    const entry = sent ? describeService(inputs, service, sent) : earlier?.Services?.[name];
    return entry === undefined ? [] : [[name, entry] as const];
  });
  const project = { ...stored, ...repeated.searched, Services: Object.fromEntries(entries) };
  if (new TextEncoder().encode(JSON.stringify(project)).length > MAX_STORED_PROJECT_BYTES)
    return { obstacle: `they are larger than ${formatBytes(MAX_STORED_PROJECT_BYTES)}` };
  return { project };
}

function hasSameSources(a: StoredProject, b: StoredProject): boolean {
  const sourcesOf = ({ Texts = {}, Values = {}, Profiles = [] }: StoredProject) => [Texts, Values, Profiles];
  return equalCanonical(sourcesOf(a), sourcesOf(b));
}

function hasSameVariableFiles({ variableFiles, deployed }: ProjectInputs): boolean {
  const linesOf = (files: Iterable<readonly [string, object]>) =>
    Object.fromEntries([...files].filter(([, lines]) => Object.keys(lines).length > 0));
  return equalCanonical(linesOf(variableFiles), linesOf(Object.entries(deployed.Record?.VariableFiles ?? {})));
}

/** Returns `undefined` if the stored files are rejected. */
function translateAgain(
  inputs: ProjectInputs,
  stored: StoredProject,
): { stack: Stack; searched: StoredProject } | undefined {
  const { Checkout: record = {} } = inputs.requestFields(false);
  try {
    const later = new StoredInputs(inputs.stack, { ...inputs.deployed, Record: record }, stored);
    const project = loadProject(later.loadRequest());
    const stack = later.translate(project);
    const VariableNames = [...project.variableUsage.lookups.keys()];
    return { stack, searched: { MissingPaths: [...later.missingPaths], VariableNames } };
  } catch (error) {
    if (problemsOf(error).length === 0) throw error;
    return undefined;
  }
}

function describeProject(inputs: ProjectInputs, steps: Translated): StoredProject {
  const { request, project, loadedFiles, files, link, translated, isPasted } = steps;
  // Of an untracked file of variables, the record has only the lines that the project uses.
  const isShared = (path: string) => {
    const kind = project.variableUsage.files.get(path)?.kind;
    return kind === undefined || (kind !== 'option' && inputs.tracks(path));
  };
  const texts = [...loadedFiles.contents]
    .filter(([path]) => isShared(path))
    .map(([path, content]) => [inputs.relative(path), decodeText(content, path)]);
  const found = Array.from(files.found, ([path, info]) => [inputs.relative(path), describeFile(info)]);
  const payloads = (['secret', 'config'] as const).flatMap((kind) =>
    translated[`${kind}s`].flatMap((payload) =>
      payload.kind === 'managed' && payload.file
        ? [[payloadKey(kind, payload.name), inputs.relative(payload.file)]]
        : [],
    ),
  );
  const directories = translated.services.flatMap((service) => service.directories ?? []);
  return {
    Directory: project.directory,
    ...(link && { Link: { Path: link.path, Target: link.target } }),
    ...(isPasted && { IsPasted: true }),
    ComposeFiles: project.mainFiles.map((path) => inputs.relative(path)),
    Profiles: request.profiles ?? [],
    Texts: Object.fromEntries(texts),
    Values: temporaryValues(steps),
    Files: Object.fromEntries(found),
    Payloads: Object.fromEntries(payloads),
    Volumes: [...new Set(directories.filter(({ kind }) => kind === 'data').map(({ volume }) => volume))],
  };
}

/** The size matters only up to the limit of a config. */
function describeFile({ kind, sizeBytes, mode, owner }: FileInfo): StoredFile {
  return {
    Kind: kind,
    SizeBytes: Math.min(sizeBytes, 2 ** 32 - 1),
    Mode: mode,
    ...(owner && { Owner: { UID: owner.uid, GID: owner.gid } }),
  };
}

/**
 * Returns the variables that the project has taken from the shell or from `--env-file`. A value is withheld unless the
 * services contain it anyway, so a token for a build stays on the client.
 */
function temporaryValues({ request, project, translated }: Translated): Record<string, string> {
  const { files, lookups, references } = project.variableUsage;
  const named = [...files.values()].filter(({ kind }) => kind === 'option');
  const ofFiles = named.flatMap(({ variables }) =>
    Array.from(variables, ([name, { value }]) => [name, value] as const),
  );
  const environments = Object.values(project.model.services).flatMap(({ environment = {} }) =>
    Object.values(environment),
  );
  const contents = translated.configs.flatMap((config) =>
    config.kind === 'managed' && !config.file ? new TextDecoder().decode(config.content) : [],
  );
  const deployedText = [...deployedTexts(project, project.source), ...environments, ...contents].join('\0');

  const values = new Map<string, string>();
  for (const [name, value] of new Map([...ofFiles, ...request.variables])) {
    if (name === 'COMPOSE_PROFILES' || name === 'COMPOSE_DISABLE_ENV_FILE') values.set(name, value);
    else if (!name.startsWith('COMPOSE_') && (lookups.has(name) || references.has(name)))
      values.set(name, deployedText.includes(value) ? value : WITHHELD_VALUE);
  }
  // A named file takes the place of `.env`.
  if (named.length > 0) values.set('COMPOSE_DISABLE_ENV_FILE', 'true');
  return Object.fromEntries(values);
}

/** Returns the substituted texts of the files, without disabled services, build arguments, contents of configs and extensions. */
function deployedTexts(project: Project, tree: Tree, parent?: string): string[] {
  const isDeployed = (key: string) => {
    if (parent === 'services') return !project.disabledServices.includes(key);
    if (key.startsWith('x-')) return key === 'x-ruche';
    return key !== 'content' && (parent !== 'build' || key !== 'args');
  };
  const entries = [...entriesOf(tree)].filter(([key]) => isDeployed(key));
  return [
    textOf(tree) ?? '',
    ...itemsOf(tree).flatMap((item) => deployedTexts(project, item)),
    ...entries.flatMap(([key, child]) => [key, ...deployedTexts(project, child, key)]),
  ];
}

/** Returns what the client has added to a translated service. */
function describeService(
  inputs: ProjectInputs,
  translated: StackService,
  sent: StackService,
): StoredService | undefined {
  const isBuilt = inputs.builds.has(translated.spec.Name ?? '');
  const container = sent.spec.TaskTemplate?.ContainerSpec;
  const Directories = container?.Labels?.[PROJECT_DIRECTORIES_LABEL];
  if (!isBuilt && Directories === undefined) return translated.build && {};
  const privateFiles = container?.Secrets?.slice(translated.spec.TaskTemplate?.ContainerSpec?.Secrets?.length) ?? [];
  return {
    Build: isBuilt ? describeBuild(translated, inputs.directory) : '',
    Mounts: Directories === undefined ? '' : describeMounts(translated),
    Directories: Directories ?? '',
    UntrackedFiles: sent.spec.Labels?.[UNTRACKED_FILES_LABEL] ?? '',
    PrivateFiles: privateFiles.map(({ SecretName = '', File }) => ({ Secret: SecretName, ...File })),
  };
}
