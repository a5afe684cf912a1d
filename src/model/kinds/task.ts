// A namespace import lets the bundler drop the unused builders, which the exported `Type` object would retain.
import * as Type from 'typebox';
import { sharedStruct, toApiObject } from '../json/api-form.ts';
import { always, bool, int, list, map, since, string, struct, time } from '../json/schema.ts';
import type { Kind } from '../kind.ts';
import { metaFields, versionSchema } from '../meta.ts';
import { genericResourceSchema } from '../spec/container-spec.ts';
import type { Network } from '../spec/network.ts';
import { portConfigSchema, type TaskSpec, taskSpecSchema } from '../spec/service-spec.ts';
import type { TaskTemplate } from '../spec/task-template.ts';
import { taskFeatures } from '../task/fields.ts';
import { probeProblem } from '../task/probes.ts';
import {
  isAwaitedReplacement,
  isStopping,
  NO_SERVICE,
  preparationProblem,
  type Task,
  type TaskAttachment,
} from '../task/task.ts';
import { taskSpecView } from './service.ts';

/** The store's `TaskIndex` also indexes tasks by service, slot and node, because those are hot paths. */
export const taskKind: Kind<Task, 'startAfter' | 'is' | 'awaitedIn'> = {
  features: taskFeatures,
  indexes: {
    startAfter: (task) => task.Internal.StartAfter,
    is: (task) => {
      if (isStopping(task)) return task.Internal.StoppingSince === undefined ? undefined : 'slowToStop';
      return task.Internal.Preparation?.State === 'fetching' && task.DesiredState === 'running'
        ? 'awaitingFetch'
        : undefined;
    },
    awaitedIn: (task) => (isAwaitedReplacement(task) ? task.ServiceID : undefined),
  },
  requiredFields: Type.Union(
    [
      Type.Object({ ServiceID: Type.String({ minLength: 1 }), Slot: Type.Number() }),
      Type.Object({
        ServiceID: Type.Literal(NO_SERVICE),
        Slot: Type.Number(),
        Internal: Type.Object({ Attachment: Type.Object({}) }),
      }),
    ],
    { description: 'in a slot of a service, or a network attachment' },
  ),
  present: (task, apiMinor, { template, networkOf }) => {
    const NetworksAttachments = task.NetworksAttachments?.map(({ Network: ID, Addresses }) => {
      const network = networkOf?.(ID);
      // A network that has been deleted is reported by its ID only.
      return { Network: network === undefined ? { ID } : sharedNetwork(network, apiMinor), Addresses };
    });
    const { Attachment } = task.Internal;
    const Spec =
      Attachment === undefined ? template && sharedTaskSpec(template.Spec, apiMinor) : attachmentSpec(Attachment);
    return toApiObject(
      taskApiSchema,
      { ...task, Spec, Status: statusView(task, template), NetworksAttachments },
      apiMinor,
    );
  },
};

/**
 * Reports a failing probe or preparation, a move away from a local volume, and an image that may be outdated, as errors.
 * `docker service ps` prints no other message.
 */
function statusView(task: Task, template: TaskTemplate | undefined): Task['Status'] {
  const {
    Status,
    Internal: { VolumeNotice },
  } = task;
  const move = VolumeNotice?.Kind === 'moved' ? VolumeNotice.Message : undefined;
  const imageWarning =
    template?.Image?.State === 'pinned' ? template.Image.Warning : Status.ContainerStatus?.ImageWarning;
  const probe = probeProblem(Status) ?? preparationProblem(task);
  if (probe === undefined && move === undefined && imageWarning === undefined) return Status;
  const messages = [Status.Err, probe, move, imageWarning].filter((message) => message !== undefined && message !== '');
  return { ...Status, Err: messages.join('; ') };
}

const ipamOptionsSchema = struct('IPAMOptions', {
  Driver: always(struct('Driver', { Name: string(), Options: map(string()) })),
  Configs: list(struct('IPAMConfig', { Subnet: string(), Range: string(), Gateway: string() })),
});

/** The API representation of a network inside a task, which differs from the response of `GET /networks`. */
const attachedNetworkApiSchema = struct('Network', {
  ...metaFields,
  Spec: always(
    struct('NetworkSpec', {
      Name: string(),
      Labels: always(map(string())),
      DriverConfiguration: struct('Driver', { Name: string(), Options: map(string()) }),
      IPv6Enabled: bool(),
      Internal: bool(),
      Attachable: bool(),
      Ingress: bool(),
      IPAMOptions: ipamOptionsSchema,
      Scope: string(),
    }),
  ),
  DriverState: always(struct('Driver', { Name: string(), Options: map(string()) })),
  IPAMOptions: ipamOptionsSchema,
});

const taskApiSchema = struct('Task', {
  ...metaFields,
  Name: string(),
  Labels: always(map(string())),
  Spec: always(taskSpecSchema),
  ServiceID: string(),
  Slot: int(),
  NodeID: string(),
  Status: always(
    struct('TaskStatus', {
      Timestamp: always(time()),
      State: string(),
      Message: string(),
      Err: string(),
      ContainerStatus: struct('ContainerStatus', {
        ContainerID: always(string()),
        PID: always(int()),
        ExitCode: always(int()),
      }),
      PortStatus: always(struct('PortStatus', { Ports: list(portConfigSchema) })),
    }),
  ),
  DesiredState: string(),
  NetworksAttachments: list(
    struct('NetworkAttachment', { Network: always(attachedNetworkApiSchema), Addresses: list(string()) }),
  ),
  GenericResources: list(genericResourceSchema),
  JobIteration: versionSchema,
  Volumes: since(42, always(list(string()))),
});

const sharedTaskSpec = sharedStruct(taskSpecSchema, taskSpecView);
const sharedNetwork = sharedStruct(attachedNetworkApiSchema, attachedNetwork);

function attachedNetwork(network: Network) {
  const { Spec, Allocated } = network;
  const Name = Spec.Driver ?? '';
  const Configs = (Allocated?.IPAM.Config ?? []).map(({ Subnet = '', IPRange: Range = '', Gateway = '' }) => ({
    Subnet,
    Range,
    Gateway,
  }));
  return {
    ...network,
    Spec: {
      ...Spec,
      DriverConfiguration: { Name, ...(Spec.Options && { Options: Spec.Options }) },
      IPv6Enabled: Spec.EnableIPv6 ?? false,
      ...(Spec.IPAM && {
        IPAMOptions: { Driver: { Name: Spec.IPAM.Driver || 'default' }, ...(Spec.IPAM.Config?.length && { Configs }) },
      }),
      Scope: 'swarm',
    },
    DriverState: { Name, ...(Allocated?.Options && { Options: Allocated.Options }) },
    IPAMOptions: { Driver: { Name: Allocated?.IPAM.Driver ?? '' }, Configs },
  };
}

/** The task spec that Swarm reports for a standalone container's network attachment. */
function attachmentSpec({ ContainerID, Network }: TaskAttachment): TaskSpec {
  return { NetworkAttachmentSpec: { ContainerID }, Networks: [{ Target: Network }], Runtime: 'attachment' };
}
