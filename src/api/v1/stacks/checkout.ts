/** Lets a checkout deploy without the files that Git does not track. See docs/design/checkouts.md. */

import { formatBytes, messageOf, plural, RucheError, sanitizeLine } from '../../../base/index.ts';
import type { DeployedCheckout } from '../../../contract/index.ts';
import type { DeploymentPlan } from '../../../control/index.ts';
import {
  admitPreview,
  baseRevision,
  controlError,
  findKeptPayload,
  inputAuthors,
  inputRevision,
  inputStackOf,
  seriesName,
  servicesOfStack,
  sourceOf,
  variablesAndRemovals,
  withoutReplacedValues,
  withoutVariables,
} from '../../../control/index.ts';
import {
  type Author,
  type ConfigSpec,
  coversPath,
  dataNameOf,
  isHostPath,
  MAX_CHECKOUT_BYTES,
  type PayloadKind,
  type ProjectDirectory,
  payloadFiles,
  payloadOf,
  projectDirectories,
  type RevisionContent,
  type StackRequest,
  stackId,
  withoutProject,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { apiError } from '../../errors.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import { storedVariables } from './variables.ts';

/**
 * Describes the files of the running revision. The result has the values of variables, but no content of any other file.
 * A preview gets those of its stack.
 *
 * @param caller It is undefined for an administrator.
 */
export async function describeCheckout(
  ports: ApiPorts,
  view: View,
  stack: string,
  caller: Author | undefined,
  signal: AbortSignal,
): Promise<DeployedCheckout> {
  const PreviewDomain = admitPreview(view, stack)?.Domain;
  const owner = inputStackOf(stack);
  const base = inputRevision(view, stack);
  const Variables = storedVariables(view, stack);
  const OtherAuthors = otherAuthors(view, stack, caller);
  const HostPaths = hostPathsOf(view, stack);
  const common = { Variables, OtherAuthors, HostPaths, ...(PreviewDomain && { PreviewDomain }) };
  if (base === undefined) return { ...common, Revision: 0, Payloads: [], Directories: [] };
  const { number, content } = base;
  const variables = variablesAndRemovals(view, owner);
  const current = content.Checkout && withoutVariables(withoutReplacedValues(content, variables), variables);
  const RemovedVariables = variables.filter(({ Value }) => Value === undefined).map(({ Name }) => Name);
  // The stored project has values from the shell that deployed the stack, which a branch must not get.
  const Record = current && (owner === stack ? current : withoutProject(current));
  // A branch may well be behind the commit of its stack.
  const Source = owner === stack ? sourceOf(view.get('stack', stackId(stack)), number) : undefined;
  const mounted = content.Services.flatMap(({ Spec }) => payloadFiles(Spec.TaskTemplate?.ContainerSpec ?? {}));
  const Payloads = ownPayloads(view, content).map(({ Kind, Name, object }) => {
    const { uid = 0, gid = 0, mode = 0o444 } = mounted.find(({ id }) => id === object.ID) ?? {};
    return { Kind, Name, UID: uid, GID: gid, Mode: mode };
  });
  const Directories = await Array.fromAsync(directoriesOf(content), (each) =>
    listDirectory(ports, owner, each, signal),
  );
  return {
    ...common,
    Revision: number,
    ...(Record && { Record }),
    ...(Source && { Source }),
    ...(RemovedVariables.length > 0 && { RemovedVariables }),
    Payloads,
    Directories,
  };
}

/** Administrators are never recorded as authors, so the client trusts their values as it does the caller's own. */
function otherAuthors(view: View, stack: string, caller: Author | undefined) {
  const namesOf = (authors: readonly Author[]) =>
    [...new Set(authors.map(({ Name }) => Name))].filter((name) => name !== caller?.Name);
  const describe = (inputs: ReadonlyMap<string, readonly Author[]>) =>
    Object.fromEntries(Array.from(inputs, ([key, authors]) => [key, namesOf(authors)]));
  const { variables, replacedLines, files, directories } = inputAuthors(view, stack);
  return {
    Variables: describe(variables),
    ReplacedLines: describe(replacedLines),
    Files: describe(files),
    Directories: describe(directories),
  };
}

/** The records cover a stack that was removed, and the live services one that `docker stack deploy` has created. */
function hostPathsOf(view: View, stack: string): string[] {
  const mounts = [...servicesOfStack(view, stack).values()].flatMap(
    ({ Spec }) => Spec.TaskTemplate?.ContainerSpec?.Mounts ?? [],
  );
  const recorded = Array.from(view.find('volumeRecord', 'stack', stack), ({ Name }) => Name);
  return [...new Set([...mounts.map(dataNameOf), ...recorded])].filter(isHostPath);
}

/** External objects are left out, because a user may have lost the privilege to use them. */
function ownPayloads(view: View, content: RevisionContent | undefined) {
  return (content?.Payloads ?? []).flatMap(({ Kind, ID, External }) => {
    const object = External ? undefined : view.get(Kind, ID);
    return object?.Internal.VersionOf === undefined ? [] : { Kind, Name: seriesName(object), object };
  });
}

function directoriesOf({ Services }: RevisionContent): ProjectDirectory[] {
  const all = Services.flatMap(({ Spec }) => projectDirectories(Spec.TaskTemplate));
  return [...new Map(all.map((directory) => [`${directory.Volume} ${directory.Image}`, directory])).values()];
}

async function listDirectory(
  ports: ApiPorts,
  stack: string,
  directory: ProjectDirectory,
  signal: AbortSignal,
): Promise<DeployedCheckout['Directories'][number]> {
  try {
    const files = { directory, stack, privateFiles: new Map() };
    const { entries, layers } = await requireVolumes(ports).readManifest(files, signal);
    return { ...directory, Entries: [...entries], Layers: [...layers] };
  } catch (error) {
    if (!(error instanceof RucheError) || signal.aborted) throw error;
    // A deployment is the way to replace an image that the cluster has lost, so it must remain possible.
    return { ...directory, Entries: [], Layers: [], Error: messageOf(error) };
  }
}

/** @throws {RucheError} `stack-plan-outdated` if the request could bring back files or variables that have been replaced. */
export function checkBaseRevision(view: View, stack: string, { BaseRevision, Variables }: StackRequest): void {
  const hasOldFiles = BaseRevision && BaseRevision !== inputRevision(view, stack)?.number;
  const hasOldVariables = Variables && (Variables.Generation ?? 0) !== storedVariables(view, stack).Generation;
  if (hasOldFiles || hasOldVariables) throw apiError('stack-plan-outdated', { name: stack });
}

/**
 * Gives each secret and config without data the content that it has in the request's base revision.
 *
 * @throws {RucheError} `stack-invalid` if that revision has no such object, or if the record of the checkout is too large.
 */
export function withKeptPayloads(view: View, stack: string, request: StackRequest): StackRequest {
  if (Buffer.byteLength(JSON.stringify(request.Checkout ?? {})) > MAX_CHECKOUT_BYTES) {
    const reason = `the variables and the names of the files that Git does not track exceed ${formatBytes(MAX_CHECKOUT_BYTES)}; move those files into a directory of their own`;
    throw controlError('stack-invalid', { reason });
  }
  if (!request.BaseRevision) return request;
  checkBaseRevision(view, stack, request);
  const base = inputRevision(view, stack)?.content;
  const complete = (kind: PayloadKind, spec: ConfigSpec): ConfigSpec => {
    if (spec.Data) return spec;
    const kept = findKeptPayload(view, stack, base, request, { kind, name: spec.Name ?? '' });
    if (kept !== undefined) return { ...spec, Data: payloadOf(kept).Data };
    const reason = `the running revision has no ${kind} ${spec.Name}; deploy from a checkout that has its file`;
    throw controlError('stack-invalid', { reason });
  };
  const { Secrets = [], Configs = [] } = request;
  return {
    ...request,
    Secrets: Secrets.map((spec) => complete('secret', spec)),
    Configs: Configs.map((spec) => complete('config', spec)),
  };
}

/** Warns of the untracked files that a rollback takes out of read-only directories. `checkProjectFiles` covers the writable ones. */
export async function untrackedRollbackDeletions(
  ports: ApiPorts,
  { proposed }: DeploymentPlan,
  signal: AbortSignal,
): Promise<string[]> {
  const { view, stack, origin, content } = proposed;
  const running = origin === 'rollback' ? baseRevision(view, stack)?.content : undefined;
  if (running === undefined) return [];
  const restored = directoriesOf(content);
  const warnings = new Set<string>();
  for (const current of directoriesOf(running)) {
    const untracked = new Set(running.Checkout?.Directories?.[current.Path]?.Untracked);
    const next = restored.find(({ Volume }) => Volume === current.Volume);
    if (current.Kind !== 'content' || untracked.size === 0 || next === undefined || next.Image === current.Image)
      continue;
    const before = await listDirectory(ports, stack, current, signal);
    const after = await listDirectory(ports, stack, next, signal);
    const remaining = new Set(after.Entries.map(({ path }) => path));
    const deleted = before.Entries.filter(
      ({ kind, path }) => kind !== 'directory' && !remaining.has(path) && coversPath(untracked, path),
    );
    const error = before.Error ?? after.Error;
    if (error !== undefined) warnings.add(`${current.Path}: its untracked files cannot be compared: ${error}`);
    else if (deleted.length > 0)
      warnings.add(
        `${current.Path}: the rollback deletes ${plural(deleted.length, 'file')} that Git does not track, such as ${deleted[0]?.path}`,
      );
  }
  return Array.from(warnings, (warning) => sanitizeLine(warning));
}
