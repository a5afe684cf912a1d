/** Deploys the stored Compose files of a stack again, with the images, the files and the secrets of its running revision. */

import { formatList } from '../../base/index.ts';
import type { DeployedCheckout, Omission, Plan } from '../../contract/index.ts';
import {
  type PayloadKind,
  PROJECT_DIRECTORIES_LABEL,
  payloadKey,
  STACK_LABEL,
  type StackRequest,
  type StoredProject,
  type StoredService,
  UNTRACKED_FILES_LABEL,
} from '../../model/index.ts';
import type { Note } from '../diagnostics.ts';
import { stackError } from '../errors.ts';
import { type MemoryFile, memoryFiles } from '../files.ts';
import { loadProject, loadVariableFile, type Project } from '../load/project.ts';
import { own } from '../records.ts';
import { namesResultOf } from '../translate/built-images.ts';
import { stackRequestOf } from '../translate/request.ts';
import type { Stack, StackPayload, StackService } from '../translate/stack.ts';
import type { CheckoutFlags } from './project-inputs.ts';
import { compareRehearsal } from './rehearsal.ts';
import { RecordedFiles, storeProject } from './store-project.ts';
import { describeBuild, describeMounts, KEPT_CONTENT, StoredInputs, WITHHELD_VALUE } from './stored-project.ts';
import { compareVariables, missingDotenvLines, warnOfShadowedVariables } from './variables.ts';

/** Compose files that take the place of the stored ones. Paths are relative to the project. */
export interface ProjectEdits {
  /** The files that are merged, in that order. */
  readonly composeFiles: readonly string[];
  readonly profiles: readonly string[];
  /** The stored texts that remain, with the user's changes. */
  readonly storedTexts: Readonly<Record<string, string>>;
  readonly addedFiles: ReadonlyMap<string, MemoryFile>;
}

/** What differs from the running revision: the Compose files, or only some variables. */
type RedeploymentChange =
  | { readonly edits: ProjectEdits; readonly variables?: undefined }
  | { readonly edits?: undefined; readonly variables: readonly string[] };

export interface Redeployment {
  readonly request: StackRequest;
  /** The notes of the translation. */
  readonly fileNotes: readonly Note[];
  readonly notes: readonly string[];
  readonly warnings: readonly string[];
  /** Returns the changes that need confirmation. */
  risksOf(plan: Plan): string[];
  /** Returns the changes that the user must accept by name. */
  omissionsOf(plan: Plan | undefined): Omission[];
}

/**
 * For a change of variables, each service keeps its manual changes, and its image even if the tag has moved.
 *
 * @throws {RucheError} `compose-files-not-stored`, `compose-rejected`, or `compose-needs-checkout` if the change needs
 *   a build or files that the cluster does not have.
 */
export function redeploymentOf(
  name: string,
  deployed: DeployedCheckout,
  { edits, variables, ...flags }: CheckoutFlags & RedeploymentChange,
): Redeployment {
  const running = deployed.Record?.Project;
  const stored = edits === undefined ? running : withEdits(running ?? { IsPasted: true }, edits);
  if (stored === undefined) throw stackError('compose-files-not-stored', { stack: name });
  const inputs = new StoredInputs(name, deployed, stored, edits?.addedFiles, flags);
  if (edits === undefined) requireDotenvLines(inputs);

  const request = inputs.loadRequest();
  const loadedFiles = new RecordedFiles(request.files);
  /** A file that is missing in the cluster can cause an error, but it can also change the result silently. */
  const checked = <T>(step: () => T): T => {
    try {
      return step();
    } finally {
      if (edits === undefined) requireKnownPaths(inputs);
    }
  };
  const project = checked(() => loadProject({ ...request, files: loadedFiles }));
  if (edits === undefined) requireKnownVariables(inputs, project);
  compareVariables(inputs, project.variableUsage, request.variables, variables);
  warnOfShadowedVariables(inputs, project);
  if (edits !== undefined) compareRehearsal(inputs, project);
  const files = new RecordedFiles(inputs.translationFiles());
  const translated = checked(() => inputs.translate(project, files));
  const sent = withKeptInputs(inputs, translated);
  const isPasted = stored.IsPasted === true;
  storeProject(inputs, { request, project, loadedFiles, files, link: inputs.link(), translated, sent, isPasted });

  const { Record: record, Source } = deployed;
  const shellNames = Object.keys(stored.Values ?? {}).filter((each) => project.variableUsage.lookups.has(each));
  const reusesProject = running !== undefined && [stored.Texts, stored.Values, stored.Services].some(hasEntries);
  const absolutePaths = sent.services.flatMap((service) => service.absolutePaths ?? []).map(({ path }) => path);
  const kept = [...inputs.kept].sort();
  return {
    request: {
      ...stackRequestOf(edits === undefined ? withPinnedImages(sent) : sent),
      ...inputs.requestFields(sent.unselected !== undefined, edits ? [] : record?.Notes, absolutePaths),
      ...(variables && { AppliedVariables: variables }),
      ...(reusesProject && { KeptProject: true }),
      ...(flags.trust?.length && { TrustedUsers: flags.trust }),
      ...(Source && { Source: edits === undefined ? Source : { ...Source, IsDirty: true } }),
    },
    fileNotes: sent.notes,
    notes: [
      ...inputs.notes,
      ...(shellNames.length > 0 ? [`As in the last deployment, from its shell: ${formatList(shellNames)}.`] : []),
      ...(edits !== undefined && kept.length > 0 ? [`Kept as deployed: ${formatList(kept)}.`] : []),
    ],
    warnings: [...inputs.warnings],
    risksOf: (plan) => inputs.risksOf(plan),
    omissionsOf: (plan) => inputs.omissionsOf(plan),
  };
}

const hasEntries = (map: object = {}): boolean => Object.keys(map).length > 0;
const needsCheckout = (reason: string) => stackError('compose-needs-checkout', { reason });

function requireKnownPaths({ stored, missingPaths }: StoredInputs): void {
  const unknown = [...missingPaths].filter((path) => !stored.MissingPaths?.includes(path));
  if (unknown.length > 0 && !stored.IsPasted)
    throw needsCheckout(`this change needs ${formatList(unknown)}, which the cluster does not have`);
}

function requireDotenvLines(inputs: StoredInputs): void {
  const missing = missingDotenvLines(inputs);
  if (missing.length > 0)
    throw needsCheckout(`the project's .env has a value for ${formatList(missing)}, which the cluster does not have`);
}

/** Of an untracked `.env`, the cluster has only the lines that were used. */
function requireKnownVariables({ stored, deployed }: StoredInputs, { variableUsage }: Project): void {
  const isKnown = (name: string) =>
    stored.VariableNames?.includes(name) || Object.hasOwn(deployed.Variables.Values, name);
  const unknown = [...variableUsage.lookups].filter(([name, hasValue]) => !hasValue && !isKnown(name));
  const names = formatList(unknown.map(([name]) => name));
  if (unknown.length > 0) throw needsCheckout(`this change also uses ${names}, for which the cluster has no value`);
}

/** The user has just supplied an added `.env`, so its lines replace the values of an earlier shell. */
function withEdits(
  project: StoredProject,
  { composeFiles, profiles, storedTexts, addedFiles }: ProjectEdits,
): StoredProject {
  const dotenv = addedFiles.get('.env');
  const request = dotenv && { files: memoryFiles([['/.env', dotenv]]), variables: new Map(), workingDirectory: '/' };
  const lines = request ? loadVariableFile(request, '.env').variables : [];
  const replaced = new Set([...lines.map(({ name }) => name), dotenv && 'COMPOSE_DISABLE_ENV_FILE']);
  const values = Object.entries(project.Values ?? {}).filter(([name]) => !replaced.has(name));
  return {
    ...project,
    ComposeFiles: composeFiles,
    Profiles: profiles,
    Texts: storedTexts,
    Values: Object.fromEntries(values),
  };
}

function withPinnedImages(stack: Stack): Stack {
  const pin = (service: StackService) =>
    service.pullPolicy === 'never' || service.pullPolicy === 'build' ? service : { ...service, pullPolicy: 'missing' };
  return { ...stack, services: stack.services.map(pin) };
}

function withKeptInputs(inputs: StoredInputs, stack: Stack): Stack {
  const entryOf = ({ spec }: StackService) => own(inputs.stored.Services ?? {}, spec.Name ?? '');
  const builds = stack.services.flatMap((service) => (entryOf(service)?.Build ? (service.build ?? []) : []));
  const services = stack.services.map((service) => {
    const needsBuild = service.build !== undefined || builds.some((build) => namesResultOf(service, build));
    const withImage = needsBuild ? withKeptImage(inputs, service, entryOf(service)) : service;
    const complete = withKeptDirectories(inputs, withImage, entryOf(service));
    if (JSON.stringify(complete.spec).includes(WITHHELD_VALUE)) throw withheldValue(inputs, service.key);
    return complete;
  });
  const privateFiles = stack.services
    .filter(({ directories }) => directories !== undefined)
    .flatMap((service) => entryOf(service)?.PrivateFiles ?? [])
    .map(({ Secret: name = '' }): StackPayload => {
      const spec = { Name: name, Labels: { [STACK_LABEL]: stack.name } };
      return { kind: 'managed', name, spec, content: new Uint8Array(), origin: 'mount' };
    });
  const secrets = [...privateFiles, ...stack.secrets.map((each) => withKeptContent(inputs, 'secret', each))];
  return {
    ...stack,
    services,
    secrets: [...new Map(secrets.map((secret) => [secret.name, secret])).values()],
    configs: stack.configs.map((each) => withKeptContent(inputs, 'config', each)),
  };
}

function withheldValue({ stored }: StoredInputs, subject: string) {
  const names = Object.keys(stored.Values ?? {}).filter((name) => stored.Values?.[name] === WITHHELD_VALUE);
  return needsCheckout(`${subject} needs a value that only the last deployment's shell had (${formatList(names)})`);
}

function withKeptImage(inputs: StoredInputs, service: StackService, entry: StoredService | undefined): StackService {
  const { build, ...pulled } = service;
  const { key, spec } = service;
  if (build !== undefined && entry !== undefined && !entry.Build) return pulled;
  const Image = own(inputs.deployed.Record?.Builds ?? {}, spec.Name ?? '')?.Image;
  if (Image === undefined || entry?.Build !== describeBuild(service, inputs.directory))
    throw needsCheckout(`the image of ${key} must be built for this change`);
  inputs.keepImage(spec.Name ?? '');
  const ContainerSpec = { ...spec.TaskTemplate?.ContainerSpec, Image };
  return { ...service, pullPolicy: 'never', spec: { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } } };
}

function withKeptDirectories(inputs: StoredInputs, service: StackService, entry: StoredService = {}): StackService {
  const { key, spec, directories = [] } = service;
  if (directories.length === 0) return service;
  const filled = directories.find(({ source }) => inputs.added.stat(source) !== undefined);
  if (filled !== undefined) throw needsCheckout(`the files in ${filled.path} must be uploaded`);
  if (!entry.Directories && inputs.stored.IsPasted) return service;
  if (entry.Mounts !== describeMounts(service))
    throw needsCheckout(`the directories that ${key} mounts must be uploaded for this change`);

  const { Directories: label = '', UntrackedFiles, PrivateFiles = [] } = entry;
  for (const { path } of directories) {
    inputs.keptPaths.add(path);
    const record = own(inputs.deployed.Record?.Directories ?? {}, path);
    if (record !== undefined) inputs.directories.set(path, record);
  }
  for (const { Secret = '' } of PrivateFiles) {
    const path = own(inputs.deployed.Record?.PayloadFiles ?? {}, payloadKey('secret', Secret));
    if (path !== undefined) inputs.payloadFiles.set(payloadKey('secret', Secret), path);
  }
  const container = spec.TaskTemplate?.ContainerSpec ?? {};
  const references = PrivateFiles.map(({ Secret = '', ...File }) => ({ SecretName: Secret, File }));
  const ContainerSpec = {
    ...container,
    Labels: { ...container.Labels, [PROJECT_DIRECTORIES_LABEL]: label },
    ...(references.length > 0 && { Secrets: [...(container.Secrets ?? []), ...references] }),
  };
  const Labels = { ...spec.Labels, ...(UntrackedFiles && { [UNTRACKED_FILES_LABEL]: UntrackedFiles }) };
  return { ...service, spec: { ...spec, Labels, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } } };
}

/** The manager fills in the content of a secret or config that has none. */
function withKeptContent(inputs: StoredInputs, kind: PayloadKind, payload: StackPayload): StackPayload {
  if (payload.kind === 'external') return payload;
  const kept = { ...payload, content: new Uint8Array() };
  if (payload.file === undefined) {
    const text = new TextDecoder().decode(payload.content);
    if (text === WITHHELD_VALUE) return kept;
    if (text.includes(WITHHELD_VALUE)) throw withheldValue(inputs, `the ${kind} ${payload.name}`);
    return payload;
  }

  const key = payloadKey(kind, payload.name);
  const path = inputs.relative(payload.file);
  const wasUntracked = own(inputs.deployed.Record?.PayloadFiles ?? {}, key) === path;
  const isKept = payload.content === KEPT_CONTENT;
  if (wasUntracked || (kind === 'secret' && !isKept)) inputs.payloadFiles.set(key, path);
  if (!isKept) return payload;
  if (own(inputs.stored.Payloads ?? {}, key) !== path)
    throw needsCheckout(`the ${kind} ${payload.name} needs the file ${path}`);
  inputs.kept.add(path);
  return kept;
}
