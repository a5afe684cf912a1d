/**
 * Creates a run, which is the temporary job behind `ruche run`. Its one task has the settings of an existing service.
 */

import { assert } from '../../../base/index.ts';
import {
  acceptContainerLabels,
  acceptServiceSpec,
  type ContainerSpec,
  enabledLabels,
  findContestedDirectory,
  findDataServer,
  type NodeId,
  newId,
  PRIVATE_FILES_LABEL,
  PROJECT_DIRECTORIES_LABEL,
  RUN_LEASE_MS,
  type Run,
  recordedImageOf,
  recordedServerOf,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  stackId,
  taskNetworks,
  WRITABLE_FILES_LABEL,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import type { Write, WriteContext } from '../../runtime/write-context.ts';
import { admit } from '../../services/admission/index.ts';
import { admittedCreation, checkPreviewExists, withUserNamespace } from '../../services/writes/index.ts';
import { latestRecord } from '../deployment/index.ts';
import { checkDataIsShareable, chooseReplica, type ReplicaChoice } from './replica.ts';

const MAX_NAME_LENGTH = 63;
const RANDOM_SUFFIX_LENGTH = 6;

/**
 * The service labels that a run keeps. Any other could attract traffic, through Ruche's ingress or through a reverse
 * proxy. Without `ruche.api.role`, a mount of the Docker socket would give the run full access.
 */
const KEPT_SERVICE_LABELS = [STACK_LABEL, 'ruche.api.role', 'ruche.network.forwarding', 'ruche.network.metadata'];

export interface RunRequest extends ReplicaChoice {
  /** Replaces the arguments of the service, as the command of `docker run` does. */
  readonly command: readonly string[];
  /** Replaces the entrypoint and its arguments. An empty string runs `command` without one. */
  readonly entrypoint?: string | undefined;
  /** Entries of the form `NAME=VALUE`. The values are not templates. */
  readonly env: readonly string[];
  readonly user?: string | undefined;
  readonly workingDirectory?: string | undefined;
  readonly hasTerminal: boolean;
  readonly hasInput: boolean;
}

/**
 * Decides the creation of a run. Its spec is derived from the stored service, so it has no privilege that the service
 * lacks. The transaction fails if the service changes in the meantime.
 *
 * @throws {RucheError} `run-refused` if the run could not reach the service's data, or could damage it.
 */
export function runCreation(view: View, origin: Service, request: RunRequest, context: WriteContext): Write {
  const { Name = '', Labels = {} } = origin.Spec;
  const refused = (reason: string) => controlError('run-refused', { service: Name, reason });
  if (origin.Internal.Run !== undefined) throw refused('it is itself a one-off task');
  const stack = view.get('stack', stackId(Labels[STACK_LABEL] ?? ''));
  if (stack !== undefined && stack.Deployment.Phase !== 'ended' && latestRecord(stack).Origin === 'removal')
    throw refused('its stack is being removed');
  if (request.entrypoint === '' && request.command.length === 0) throw refused('an empty entrypoint needs a command');
  const { command, entrypoint } = request;
  if (command.length === 0 && entrypoint === undefined)
    checkDataIsShareable(view, origin, 'its own command would run twice on the same volume; name a command');
  if (startsSecondServer(origin.Spec, request))
    checkDataIsShareable(view, origin, 'a second database server would corrupt its data; scale it to zero first');
  const { slot, nodeId } = chooseReplica(view, origin, request);

  const suffix = `-run-${newId(context.random).slice(0, RANDOM_SUFFIX_LENGTH)}`;
  const requested = runSpec(origin.Spec, Name.slice(0, MAX_NAME_LENGTH - suffix.length) + suffix, request, nodeId);
  const spec = withUserNamespace(acceptContainerLabels(acceptServiceSpec(requested, context.apiMinor)), origin.Spec);
  checkPreviewExists(view, spec);
  const { Credentials, Image } = origin.Internal;
  const admitted = admit({ view, origin: 'run', live: undefined, spec });
  const write = admittedCreation(view, admitted, { credentials: Credentials }, context);
  const [put] = write.transaction.changes;
  assert(put?.kind === 'put' && put.table === 'service', 'the write of a service starts with the service');

  const run: Run = {
    Origin: { ID: origin.ID, Name, Labels, ...(slot !== undefined && { Slot: slot }) },
    ExpiresAt: context.now + RUN_LEASE_MS,
  };
  // Use the exact image that the service runs. Resolving the tag again could find another one.
  const { Image: ownResolution, ...internal } = put.object.Internal;
  const image = Image?.State === 'resolving' ? ownResolution : Image;
  const object = { ...put.object, Internal: { ...internal, ...(image && { Image: image }), Run: run } };
  const isSameOrigin = { kind: 'version', table: 'service', id: origin.ID, index: origin.Version.Index } as const;
  const preconditions = [isSameOrigin, ...write.transaction.preconditions];
  return { ...write, transaction: { preconditions, changes: [{ ...put, object }] } };
}

/** The node would keep such a run waiting for as long as the replica runs. */
function startsSecondServer(origin: ServiceSpec, request: RunRequest): boolean {
  const replica = recordedServerOf(origin);
  const ContainerSpec = runContainer(origin.TaskTemplate?.ContainerSpec ?? {}, request);
  const server = findDataServer({ TaskTemplate: { ContainerSpec } }, recordedImageOf(origin));
  if (replica === undefined || server === undefined) return false;
  return findContestedDirectory({ ...server, mounts: replica.mounts }, replica, 'other') !== undefined;
}

function runSpec(origin: ServiceSpec, Name: string, request: RunRequest, nodeId: NodeId | undefined): ServiceSpec {
  const { ContainerSpec = {}, Resources = {}, Placement = {} } = origin.TaskTemplate ?? {};
  const { Reservations: { GenericResources } = {}, ...limits } = Resources;
  const { Constraints = [], Platforms } = Placement;
  return {
    Name,
    Labels: pick(origin.Labels, (label) => KEPT_SERVICE_LABELS.includes(label)),
    Mode: { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } },
    EndpointSpec: { Mode: 'dnsrr' },
    TaskTemplate: {
      ContainerSpec: runContainer(ContainerSpec, request),
      // Drop the reservations of CPU and memory, which could keep the run off the only node that has the data.
      Resources: { ...limits, ...(GenericResources && { Reservations: { GenericResources } }) },
      RestartPolicy: { Condition: 'none' },
      Placement: {
        Constraints: nodeId === undefined ? Constraints : [...Constraints, `node.id==${nodeId}`],
        ...(Platforms && { Platforms }),
      },
      Networks: taskNetworks(origin).map(({ Aliases: _aliases, ...attachment }) => attachment),
      // Keep no log. The output can be a database dump, which belongs neither on the node's disk nor in a log that
      // viewers read.
      LogDriver: { Name: 'none' },
    },
  };
}

function runContainer(origin: ContainerSpec, request: RunRequest): ContainerSpec {
  // Drop the hostname. On a network that is local to a node it is a DNS name too, so the run would get the service's
  // traffic.
  const { Hostname: _hostname, EnabledLabels: _enabled, Command = [], Args = [], ...kept } = origin;
  const { command, entrypoint, user, workingDirectory } = request;
  const isContainerOption = (label: string) =>
    label.startsWith('ruche.container.') && label !== 'ruche.container.publish-addresses';
  let program = { Command, Args: command.length > 0 ? [...command] : Args };
  if (entrypoint === '') program = { Command: [...command], Args: [] };
  else if (entrypoint !== undefined) program = { Command: [entrypoint], Args: [...command] };
  return {
    ...kept,
    ...program,
    // A `ruche.container.*` label takes effect only if it was authorized, which `EnabledLabels` records. The other ones
    // are not copied, because creating the run would enable them.
    Labels: {
      ...pick(origin.Labels, (label) => [STACK_LABEL, PRIVATE_FILES_LABEL, WRITABLE_FILES_LABEL].includes(label)),
      ...pick(enabledLabels(origin), (label) => isContainerOption(label) || label === PROJECT_DIRECTORIES_LABEL),
    },
    Env: mergeEnvironment(origin.Env ?? [], request.env),
    ...(user && { User: user }),
    ...(workingDirectory && { Dir: workingDirectory }),
    TTY: request.hasTerminal,
    OpenStdin: request.hasInput,
    Healthcheck: { Test: ['NONE'] },
  };
}

function mergeEnvironment(own: readonly string[], added: readonly string[]): string[] {
  const nameOf = (entry: string) => entry.split('=', 1)[0];
  const literal = added.map((entry) => entry.replace(/=.*/s, (value) => value.replaceAll('{{', '{{"{{"}}')));
  const byName = new Map(literal.map((entry) => [nameOf(entry), entry]));
  return [...own.filter((entry) => !byName.has(nameOf(entry))), ...byName.values()];
}

function pick(labels: Readonly<Record<string, string>> | undefined, isKept: (label: string) => boolean) {
  return Object.fromEntries(Object.entries(labels ?? {}).filter(([label]) => isKept(label)));
}
