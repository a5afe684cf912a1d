import type { AgentNetwork } from '../../agent/index.ts';
import type { EngineBackend, EngineInfoPort } from '../../api/index.ts';
import type { Engine, ImageArchives } from '../../engine/index.ts';
import type { NetworkId, TaskId } from '../../model/index.ts';
import type { AttachableNetwork, ContainerOfAttachment } from '../../rpc/index.ts';

/** A container engine with all that the daemon's other parts need of it. */
export interface NodeEngine {
  readonly engine: Engine;
  readonly archives: ImageArchives;
  /** Its container and image endpoints. */
  readonly apiBackend: EngineBackend;
  /** What `docker info` and `docker version` say of it. */
  readonly info: Pick<EngineInfoPort, 'info' | 'watchEvents'>;
  readonly components: ReadonlyArray<{ readonly Name: string; readonly Version: string }>;
  readonly network: AgentNetwork;
  /** Told whom to ask for containers that are started by hand on networks of the cluster, while the node is a member of one. */
  readonly useAttachments?: (port: AttachmentPort | undefined) => void;
  /** Told when the daemon begins in no swarm: no agent will speak of networks, and what is left of them goes. */
  readonly noteNoSwarm?: () => void;
  close(): Promise<void>;
}

/** Asks the cluster on behalf of containers that people start by hand. */
export interface AttachmentPort {
  /** By name or id; nothing where the cluster has none. Rejects for one that is not attachable. */
  find(name: string): Promise<AttachableNetwork | undefined>;
  /** Gives the container's addresses once it has them. */
  attach(request: {
    readonly network: NetworkId;
    readonly addresses: readonly string[];
  }): Promise<{ readonly taskId: TaskId; readonly addresses: readonly string[] }>;
  /** Tells which container it is, once there is one, and what others call it. */
  describe(container: ContainerOfAttachment): Promise<void>;
  detach(taskId: TaskId): Promise<void>;
}
