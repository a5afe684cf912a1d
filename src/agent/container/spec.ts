import { posix } from 'node:path';
import { baseError } from '../../base/index.ts';
import type { ContainerCreate } from '../../engine/index.ts';
import type { TemplateContext } from '../../go-template/index.ts';
import {
  belongsToPreview,
  type ContainerSpec,
  DOCKER_SOCKETS,
  databaseOf,
  effectiveTaskSpec,
  expandContainer,
  exposedPortsOf,
  genericResourceEnv,
  stopGraceMs as graceMs,
  HOOK_LABELS,
  hasViewerSocket,
  LOG_SIGNATURE_LABEL,
  NODE_ID_LABEL,
  type NodeDescription,
  type PayloadFile,
  payloadFiles,
  previewMemoryLimit,
  SERVICE_ID_LABEL,
  SERVICE_NAME_LABEL,
  STACK_LABEL,
  stackOfClone,
  TASK_ID_LABEL,
  TASK_LABEL,
  TASK_NAME_LABEL,
  type TaskTemplate,
  taskDisplayName,
  taskTemplateContext,
  VIEWER_SOCKET_SOURCE,
} from '../../model/index.ts';
import type { AssignedTask } from '../../rpc/index.ts';
import { agentError } from '../errors.ts';
import { databaseCheck } from './database-check.ts';
import { hostConfig } from './host-config.ts';
import { nonEmpty, nonEmptyString, optionalField } from './optional-fields.ts';

/** A task's container: its name, which is never reused, and the create request for the engine. */
export interface ContainerPlan {
  readonly name: string;
  readonly create: ContainerCreate;
  /** The secret and config files, which `create` does not mount yet. `context` holds the values for their templates. */
  readonly files: readonly PayloadFile[];
  readonly context: TemplateContext;
}

/**
 * Makes a container yield to all others on its node. The kernel kills its processes first when the node runs out of
 * memory, and gives it the smallest share of a busy CPU.
 */
const LOWEST_PRIORITY = { OomScoreAdj: 1_000, CpuShares: 2 } as const;

/** A clone gets no default limit, because a real database must fit in it. */
function previewLimits({ Spec, ServiceLabels }: TaskTemplate) {
  const isClone = stackOfClone(ServiceLabels?.[STACK_LABEL]) !== undefined;
  return isClone ? LOWEST_PRIORITY : { ...LOWEST_PRIORITY, Memory: previewMemoryLimit(Spec) };
}

/**
 * The node finds the containers of a preview by this label, to limit their disk space. A spec from Docker's API need not
 * have it, and the container would then inherit whatever value its image has.
 */
function previewLabels({ ServiceLabels: Labels }: TaskTemplate): Readonly<Record<string, string>> {
  return belongsToPreview({ Labels }) ? { [STACK_LABEL]: Labels?.[STACK_LABEL] ?? '' } : {};
}

/**
 * Builds the container plan for a task. This is a pure function. Host ports are not included, because their numbers are
 * known only to the component that publishes them.
 *
 * @throws {RucheError} If the spec cannot run on this node, with Docker Swarm's message where one exists. The task is
 *   then rejected.
 */
export function planContainer(task: AssignedTask, template: TaskTemplate, node: NodeDescription): ContainerPlan {
  const name = containerName(task, template);
  const context = taskTemplateContext(task, template, node);
  const spec = expandContainer(runnableSpec(template), context);
  const stopTimeout = spec.StopGracePeriod === undefined ? undefined : stopGraceMs(template) / 1000;
  // Every viewer sees the labels of a container in its events.
  const labels = Object.entries(spec.Labels ?? {}).filter(([label]) => !HOOK_LABELS.includes(label));
  const create: ContainerCreate = {
    Image: spec.Image ?? '',
    Labels: { ...Object.fromEntries(labels), ...previewLabels(template), ...swarmLabels(task, template, name) },
    ...optionalField('Cmd', nonEmpty(spec.Args)),
    ...optionalField('Entrypoint', nonEmpty(spec.Command)),
    ...optionalField('Env', nonEmpty([...(spec.Env ?? []), ...taskEnv(task)])),
    ...optionalField('ExposedPorts', exposedPortsOf(spec.Labels)),
    ...optionalField('Hostname', nonEmptyString(spec.Hostname) ?? task.Hostname),
    ...optionalField('Domainname', domainNameOf(spec)),
    ...optionalField('User', nonEmptyString(spec.User)),
    ...optionalField('WorkingDir', nonEmptyString(spec.Dir)),
    ...optionalField('Tty', spec.TTY),
    ...optionalField('OpenStdin', spec.OpenStdin),
    // A one-off task has one client, and the end of that client's input is the end of the command's input.
    ...(template.RunOf !== undefined && spec.OpenStdin === true && { StdinOnce: true }),
    ...optionalField('StopSignal', nonEmptyString(spec.StopSignal)),
    ...optionalField('StopTimeout', stopTimeout),
    ...optionalField('Healthcheck', databaseCheck(template) ?? spec.Healthcheck),
    HostConfig: {
      ...hostConfig(template.Spec, hasViewerSocket(template.ServiceLabels) ? withViewerSocket(spec) : spec),
      ...(spec.Init === undefined && needsInit(template) && { Init: true }),
      ...(belongsToPreview({ Labels: template.ServiceLabels }) && previewLimits(template)),
    },
  };
  return { name, create, files: payloadFiles(spec), context };
}

/**
 * Returns the domain that the engine adds to the hostname in `/etc/hosts`, where `hostname -f` finds it. A service has no field for
 * Compose's `domainname`, so it has the sysctl instead. A sysctl can be any text, and only a valid name may reach that file.
 */
function domainNameOf({ Sysctls }: ContainerSpec): string | undefined {
  const name = Sysctls?.['kernel.domainname'];
  return name !== undefined && /^[\w-]+(\.[\w-]+)*$/.test(name) ? name : undefined;
}

/** Mounts the read-only API socket. It also replaces every mount of the Docker socket, which would give full access. */
function withViewerSocket(spec: ContainerSpec): ContainerSpec {
  const isSocket = (path = '') => DOCKER_SOCKETS.some((socket) => socket === posix.resolve('/', path));
  const socketAt = (Target = '') => ({ Type: 'bind', Source: VIEWER_SOCKET_SOURCE, Target, ReadOnly: true }) as const;
  const others = (spec.Mounts ?? [])
    .filter(({ Target = '' }) => posix.resolve('/', Target) !== DOCKER_SOCKETS[0])
    .map((mount) => (isSocket(mount.Source) ? socketAt(mount.Target) : mount));
  return { ...spec, Mounts: [...others, socketAt(DOCKER_SOCKETS[0])] };
}

/** Returns the container and task name, `<service>.<slot>.<task ID>`. A global task uses its node ID as the slot. */
function containerName(task: AssignedTask, template: TaskTemplate): string {
  const { ID, Slot, NodeID } = task;
  return taskDisplayName({ ID, Slot, NodeID, ServiceName: template.ServiceName });
}

/** Returns the stop grace period in milliseconds, rounded down to whole seconds as in Docker Swarm. */
export function stopGraceMs(template: TaskTemplate | undefined): number {
  return Math.floor(graceMs(effectiveTaskSpec(template).ContainerSpec ?? {}) / 1000) * 1000;
}

function runnableSpec(template: TaskTemplate): ContainerSpec {
  const { Spec } = template;
  const runtime = Spec.Runtime ?? 'container';
  if (Spec.ContainerSpec === undefined || (runtime !== 'container' && (runtime as string) !== ''))
    throw agentError('task-runtime', { runtime });
  if (Spec.ContainerSpec.Privileges?.CredentialSpec !== undefined)
    throw baseError('not-implemented', { what: 'ContainerSpec.Privileges.CredentialSpec' });
  return Spec.ContainerSpec;
}

function swarmLabels(task: AssignedTask, template: TaskTemplate, name: string): Readonly<Record<string, string>> {
  return {
    [TASK_LABEL]: '',
    [TASK_ID_LABEL]: task.ID,
    [TASK_NAME_LABEL]: name,
    [NODE_ID_LABEL]: task.NodeID,
    [SERVICE_ID_LABEL]: task.ServiceID,
    [SERVICE_NAME_LABEL]: template.ServiceName,
    ...(task.LogSignature !== undefined && { [LOG_SIGNATURE_LABEL]: task.LogSignature }),
  };
}

function taskEnv({ GenericResources = [], Volumes = [] }: AssignedTask): string[] {
  const awaitsDump = Volumes.some(({ AwaitsDump }) => AwaitsDump);
  return [...genericResourceEnv(GenericResources), ...(awaitsDump ? ['RUCHE_AWAITS_DUMP=true'] : [])];
}

/**
 * As process 1, PostgreSQL adopts the orphans of a canceled dump or of a health check. It takes their death for the crash
 * of a backend, so it drops all connections and empties the unlogged tables.
 */
function needsInit({ ServiceLabels: Labels = {} }: TaskTemplate): boolean {
  return databaseOf({ Labels })?.name === 'PostgreSQL';
}
