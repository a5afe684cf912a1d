/**
 * Decides what happens when a task writes to a single file of its project. The file is data if its mount says `:rw`, or
 * if it lies in a directory with data, because many entrypoints change the owner of everything there. It then gets a
 * volume of its own, which is a project directory with one file. A file in scratch space is a copy, and any other is
 * read-only.
 */
import { formatList } from '../../../../../base/index.ts';
import {
  type ContainerSpec,
  isIgnoredMount,
  MOUNTED_FILES_LABEL,
  type Mount,
  type MountedFile,
  mountAbove,
  mountedFilesOf,
  networkVolumeMounts,
  PROJECT_DIRECTORIES_LABEL,
  type ProjectDirectory,
  parseLabel,
  payloadPath,
  potentialDataMounts,
  privateFilePrefix,
  READ_ONLY_FILES_LABEL,
  type RevisionService,
  type ServiceSpec,
  STACK_LABEL,
  serviceModeKind,
  WRITABLE_FILES_LABEL,
  withCompanions,
  writableFilePaths,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { type Finding, finding } from '../../../../runtime/write-context.ts';
import { mountsOf, targetOf, withImplicitMounts } from '../../../../volumes/records/index.ts';
import type { ServiceChange } from '../../revisions/compare.ts';
import { about } from '../../revisions/errors.ts';
import { nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import { type AcceptedRequest, keepsService } from '../request/accept-request.ts';

type Treatment = 'data' | 'copy' | 'read-only';

interface DecidedFile extends MountedFile {
  readonly treatment: Treatment;
}

type ImageVolumes = ReadonlyMap<string, { readonly volumes: readonly string[] }>;

/** Rewrites the mounts of the files in a request, whose anonymous volumes with data must have their names already. */
export function keepWrittenFiles(
  view: View,
  request: AcceptedRequest,
  images: ImageVolumes,
): { readonly services: RevisionService[]; readonly findings: Finding[] } {
  const liveServices = servicesOfStack(view, request.stack);
  const decided = request.services.map((service) => {
    const name = nameOfSpec(service.Spec);
    const files = about(`service ${name}`, () => mountedFilesOf(service.Spec));
    const volumes = images.get(name)?.volumes ?? [];
    const decidedFiles = files.map((file) => ({ ...file, treatment: treatmentOf(service.Spec, volumes, file) }));
    return { service, name, files: decidedFiles };
  });
  const kept = [...liveServices].flatMap(([name, { Spec }]) =>
    keepsService(request, name) && !decided.some((each) => each.name === name) ? Spec : [],
  );
  const dataVolumes = new Set([
    ...decided.flatMap(({ files }) =>
      files.filter(({ treatment }) => treatment === 'data').map(({ Volume }) => Volume),
    ),
    ...kept.flatMap(potentialDataMounts).map(({ Source }) => Source),
  ]);
  // As under Compose, the services that only read a file see what the others write to it.
  const usersOf = (volume: string) => [
    ...decided.filter(({ files }) => files.some(({ Volume }) => Volume === volume)).map(({ service }) => service.Spec),
    ...kept.filter((spec) => mountsOf(spec).some(({ Source }) => Source === volume)),
  ];

  const services = decided.map(({ service, name, files }) => {
    if (files.length === 0) return service;
    const inVolumes = files.filter(({ Volume }) => dataVolumes.has(Volume));
    const others = files.filter((file) => !inVolumes.includes(file));
    const Spec = withFileLabels(inVolumes.reduce(withFileVolume, service.Spec), others);
    const group = new Set(inVolumes.flatMap(({ Volume }) => usersOf(Volume).filter(canMove).map(nameOfSpec)));
    if (group.size < 2 || !canMove(Spec)) return { ...service, Spec };
    return { ...service, Spec: about(`service ${name}`, () => withCompanions(Spec, [...group].sort())) };
  });
  const questions = decided.flatMap(({ name, files }) => askAboutCopies(name, files, liveServices.get(name)?.Spec));
  const refusals = request.services.flatMap(refuseRequestedCopies);
  return { services, findings: [...refusals, ...questions] };
}

/** A client of version 0.6 asks for the copies itself, and does not describe the files well enough to keep them. */
function refuseRequestedCopies({ Spec }: RevisionService): Finding[] {
  const paths = copiedPaths(Spec);
  if (paths.length === 0) return [];
  const name = nameOfSpec(Spec);
  const message = `${name}: writes to ${formatList(paths)} would be lost with the task; deploy with version 0.7 of the CLI, or add ":ro" to the mount`;
  return [finding('refusal', 'data-at-risk', name, message)];
}

function treatmentOf(spec: ServiceSpec, imageVolumes: readonly string[], { Access, Target }: MountedFile): Treatment {
  if (Access === 'ro') return 'read-only';
  if (isIgnoredMount(spec, { Target })) return 'copy';
  if (Access === 'rw') return 'data';
  const others = mountsOf(spec).filter((mount) => targetOf(mount) !== Target);
  const anonymous = imageVolumes.map((path): Mount => ({ Type: 'volume', Target: path }));
  const parent = mountAbove([...others, ...anonymous], Target);
  if (parent === undefined || parent.ReadOnly) return 'read-only';
  if ([...potentialDataMounts(spec), ...networkVolumeMounts(spec)].includes(parent)) return 'data';
  const isScratch = parent.Type === 'tmpfs' || !parent.Source || isIgnoredMount(spec, parent);
  return isScratch ? 'copy' : 'read-only';
}

const canMove = (spec: ServiceSpec) => !serviceModeKind(spec).startsWith('global');
const containerOf = (spec: ServiceSpec) => spec.TaskTemplate?.ContainerSpec ?? {};
const copiedPaths = (spec: ServiceSpec | undefined) => writableFilePaths(spec && containerOf(spec).Labels);

function withContainer(spec: ServiceSpec, fields: ContainerSpec): ServiceSpec {
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: { ...containerOf(spec), ...fields } } };
}

/** Replaces the secret, the config or the read-only content at the target of a file with the mount of its volume. */
function withFileVolume(spec: ServiceSpec, file: DecidedFile): ServiceSpec {
  const { Target, Path, Volume, treatment } = file;
  const { Labels, Secrets, Configs } = containerOf(spec);
  const directories = parseLabel(Labels, PROJECT_DIRECTORIES_LABEL, undefined) ?? [];
  const uploaded = mountsOf(spec).find((mount) => targetOf(mount) === Target);
  const { Image } = directories.find((each) => each.Volume === uploaded?.Source) ?? {};
  const directory: ProjectDirectory = {
    Path,
    Volume,
    Kind: 'data',
    IsFile: true,
    ...(Image !== undefined && { Image }),
  };
  const remaining = directories.filter((each) => each.Volume !== uploaded?.Source && each.Volume !== Volume);

  const Subpath = Path.slice(Path.lastIndexOf('/') + 1);
  const File = { Name: privateFilePrefix(Volume) + Subpath, UID: `${file.UID}`, GID: `${file.GID}`, Mode: file.Mode };
  const retarget = <T extends { readonly File?: { readonly Name?: string } }>(references: readonly T[]) => {
    const isMounted = (reference: T) => payloadPath('config', reference.File?.Name ?? '') === Target;
    // A service can mount one file at several paths.
    const isCopied = references.some((reference) => reference.File?.Name === File.Name);
    return references.flatMap((reference) => {
      if (!isMounted(reference)) return reference;
      return isCopied ? [] : { ...reference, File };
    });
  };
  const rewritten = withContainer(spec, {
    Labels: { ...Labels, [PROJECT_DIRECTORIES_LABEL]: JSON.stringify([...remaining, directory]) },
    ...(Secrets && { Secrets: retarget(Secrets) }),
    ...(Configs && { Configs: retarget(Configs) }),
  });

  const VolumeOptions = { NoCopy: true, Labels: { [STACK_LABEL]: spec.Labels?.[STACK_LABEL] ?? '' }, Subpath };
  const mount: Mount = { Type: 'volume', Source: Volume, Target, VolumeOptions };
  if (treatment !== 'read-only') return withImplicitMounts(rewritten, [mount]);
  const Mounts = [...mountsOf(spec).filter((each) => each !== uploaded), { ...mount, ReadOnly: true }];
  return { ...withContainer(rewritten, { Mounts }), Labels: { 'ruche.volume.affinity': 'require', ...spec.Labels } };
}

/** @param files Those that are in no volume. */
function withFileLabels(spec: ServiceSpec, files: readonly DecidedFile[]): ServiceSpec {
  const pathsOf = (selected: readonly DecidedFile[]) =>
    selected
      .map(({ Target }) => Target)
      .sort()
      .join('\n');
  const copies = pathsOf(files.filter(({ treatment }) => treatment === 'copy'));
  const readOnly = pathsOf(files.filter(({ treatment, Access }) => treatment === 'read-only' && Access !== 'ro'));
  const { [MOUNTED_FILES_LABEL]: _listed, ...Labels } = spec.Labels ?? {};
  return {
    ...withContainer(spec, { Labels: { ...containerOf(spec).Labels, [WRITABLE_FILES_LABEL]: copies } }),
    Labels: { ...Labels, ...(readOnly !== '' && { [READ_ONLY_FILES_LABEL]: readOnly }) },
  };
}

/** Version 0.6 gave each task a writable copy of every file without `:ro`. This is the last chance to save what it has written. */
function askAboutCopies(name: string, files: readonly DecidedFile[], live: ServiceSpec | undefined): Finding[] {
  const copied = copiedPaths(live);
  const changed = files.filter(
    ({ Target, Access, treatment }) => copied.includes(Target) && treatment !== 'copy' && Access !== 'ro',
  );
  if (changed.length === 0) return [];
  const outcomes = changed.map(({ Target, treatment }) => `${Target} becomes ${treatment}`);
  const furtherStep = changed.some(({ treatment }) => treatment === 'read-only') ? ', and add ":rw" to the mount' : '';
  const message = `${name}: ${formatList(outcomes)}, and what the running tasks have written there is not carried over; to keep that, copy it into the project first${furtherStep}`;
  return [finding('question', 'data-at-risk', name, message)];
}

/** Asks before a rollback turns a read-only file, or one with data, into a writable copy, as a revision of version 0.6 has them. */
export function returningCopyQuestions({ name, live, desired }: ServiceChange): Finding[] {
  if (live === undefined) return [];
  const copied = copiedPaths(live.Spec);
  const returning = copiedPaths(desired?.Spec).filter((path) => !copied.includes(path));
  if (returning.length === 0) return [];
  const message = `${name}: in this revision, each task gets a fresh copy of ${formatList(returning)}, and what it writes there is lost; to avoid that, deploy that version from its source`;
  return [finding('question', 'data-at-risk', name, message)];
}
