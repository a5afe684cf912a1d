import type {
  NetworkSpec,
  PortConfig,
  SecretSpec,
  ServiceSpec,
  StackProtection,
  VariableFields,
} from '../../model/index.ts';
import type { Location, Note } from '../diagnostics.ts';
import type { ComposeBuild } from '../load/schema.ts';

/**
 * What a Compose project asks of a cluster. It does not depend on the cluster's state, so objects refer to each other by
 * name, and the same project always gives the same value. The specs are valid, but nobody has authorized them.
 */
export interface Stack {
  readonly name: string;
  /** The key `x-ruche`. */
  readonly protection?: StackProtection;
  /** The key `rehearse` of `x-ruche`. */
  readonly rehearses?: true;
  /** Set if this is a selection of the project's services. Its deployment removes no service. */
  readonly isPartial?: true;
  /** The full names of the services that the selection or the profiles leave out. A deployment keeps them. */
  readonly unselected?: readonly string[];
  /** Each service follows the services that it depends on. */
  readonly services: readonly StackService[];
  /** The other lists are sorted by name. They contain only objects that a service uses. */
  readonly networks: readonly StackNetwork[];
  readonly volumes: readonly StackVolume[];
  readonly secrets: readonly StackPayload[];
  readonly configs: readonly StackPayload[];
  /** The notes of the loader and of the translation, sorted by file and line. */
  readonly notes: readonly Note[];
}

export interface StackService {
  /** The service's name in the Compose file. Its name on the cluster is `spec.Name`. */
  readonly key: string;
  /**
   * The spec as a client would send it. Networks, secrets and configs are named as in the stack's lists, and the
   * references have no IDs. The image is not pinned to a digest.
   */
  readonly spec: ServiceSpec;
  readonly dependsOn: readonly StackDependency[];
  readonly build?: StackBuild;
  /** Set if the deployment builds its image for other services, but leaves the service itself as it is. */
  readonly isBuildOnly?: true;
  /** The directories of the project that it mounts. The client adds their files to the spec. */
  readonly directories?: readonly StackDirectory[];
  readonly absolutePaths?: readonly AbsoluteDataPath[];
  /** Whether a service with a build also names its image, which a registry may then have. */
  readonly hasImageKey?: boolean;
  /** The key `pull_policy`, such as `always`, `missing` or `build`. */
  readonly pullPolicy?: string;
  /** The blocks of the spec whose order is in the file. */
  readonly writtenOrders?: ReadonlyArray<'UpdateConfig' | 'RollbackConfig'>;
  /** The published ports for which the file names no address. A range has only its first port here. */
  readonly portsWithoutAddress?: readonly PortConfig[];
  /** Whether the file has `update_config.parallelism`. */
  readonly setsParallelism?: true;
  /** It is absent if no command or label has the value of a variable. */
  readonly variableFields?: VariableFields;
}

/** The source of a bind mount that becomes a volume only because the project is in this directory. */
export interface AbsoluteDataPath {
  readonly path: string;
  readonly volume: string;
}

/** The source of relative bind mounts. A single file that does not fit into a config is also sent in this way. */
export interface StackDirectory {
  /** A directory is `data` if a service writes to it. */
  readonly kind: 'data' | 'content';
  /** The absolute path on the client. It need not exist. */
  readonly source: string;
  /** The path in the project, such as `./data`. */
  readonly path: string;
  /** The `Source` of its mounts. */
  readonly volume: string;
  /** The relative paths in it that are volumes of their own. */
  readonly nestedVolumes: readonly string[];
  /** The relative paths in a `data` directory that a service mounts by themselves. A file there is sent even if Git ignores it. */
  readonly mountedFiles: readonly string[];
  readonly location: Location;
}

export interface StackDependency {
  /** The `key` of another service of the stack. If the condition is `completed`, that service is a job. */
  readonly service: string;
  readonly condition: 'started' | 'healthy' | 'completed';
  /** If this is false, a dependency that fails only causes a warning. */
  readonly isRequired: boolean;
  /** Whether the file asks for a restart of the dependent service when this one is updated. */
  readonly restartsDependent: boolean;
}

/** The key `build` in its long form, with absolute paths. Whether the context exists is not checked. */
export interface StackBuild extends Omit<ComposeBuild, 'context' | 'secrets'> {
  /** The name to give the result. It is also the image of the service's spec. */
  readonly image: string;
  /** A directory on the client, or a Git URL. */
  readonly context: string;
  readonly secrets: readonly BuildSecret[];
  /** Whether `network` is the full name of one of the stack's own networks. */
  readonly isInStackNetwork?: true;
  readonly location: Location;
}

/** A secret that stays on the client. `content` is the value of the variable, if it is set. It must not be printed. */
type BuildSecret =
  | { readonly id: string; readonly file: string }
  | { readonly id: string; readonly variable: string; readonly content?: Uint8Array };

/** An object that must exist already, and that the stack never changes. */
interface External {
  readonly kind: 'external';
  readonly name: string;
}

export type StackNetwork = External | { readonly kind: 'managed'; readonly name: string; readonly spec: NetworkSpec };

/** A named volume. Nodes create it from the mounts in the service specs. */
export interface StackVolume {
  readonly kind: 'external' | 'managed';
  readonly name: string;
  /** Whether its data is stored on one node. An external volume is assumed to be local. */
  readonly isLocal: boolean;
  /** The keys of the services that mount it. */
  readonly services: readonly string[];
}

/** A secret or a config. */
export type StackPayload =
  | External
  | {
      readonly kind: 'managed';
      /** The name that `docker stack deploy` would use. It does not depend on the content, so it names no version. */
      readonly name: string;
      readonly spec: Omit<SecretSpec, 'Data'>;
      /** It is empty only if the deployed content stays. It is separate from the spec so that printing a spec cannot reveal it. */
      readonly content: Uint8Array;
      /** A `mount` is a file of a relative bind mount. */
      readonly origin: 'file' | 'variable' | 'content' | 'mount';
      /** The absolute path of the file with the content. */
      readonly file?: string;
    };
