import type { Static } from 'typebox';
import { bool, list, map, pointer, string, stringEnum, struct, uint32 } from '../json/schema.ts';
import { conflictResolutions } from '../project/directories.ts';
import { configSpecSchema } from '../secret/config.ts';
import { networkCreateSchema } from '../spec/network.ts';
import { portConfigSchema, serviceSpecSchema } from '../spec/service-spec.ts';
import { checkoutRecordSchema } from './checkout.ts';
import { dependencyConditions } from './revision.ts';
import { revisionSourceSchema } from './source.ts';

/**
 * When a deployment looks up a tag in its registry: every time, only if the service does not have the tag yet, or never.
 */
export const pullPolicies = ['always', 'missing', 'never'] as const;
export type PullPolicy = (typeof pullPolicies)[number];

/** The values of `ruche.volume.standby`, `ruche.volume.snapshots`, `ruche.backup.schedule` and `ruche.backup.drill` for all services with data. */
const protectionSchema = struct('ruche.StackProtection', {
  Standby: string(),
  Snapshots: string(),
  Backup: string(),
  Drill: string(),
});
export type StackProtection = Static<typeof protectionSchema>;

/**
 * The body of a deployment. The specs are those of the Docker API, except that services refer to networks, secrets and
 * configs only by name. An object that they name and that is not listed here is external.
 */
export const stackRequestSchema = struct('ruche.StackRequest', {
  /** Each service must follow the services that it depends on. */
  Services: list(
    struct('ruche.StackService', {
      Spec: serviceSpecSchema,
      DependsOn: list(
        struct('ruche.ServiceDependency', {
          Service: string(),
          Condition: stringEnum('string', ...dependencyConditions),
          Optional: bool(),
          Restart: bool(),
        }),
      ),
      /** The value of Docker's header `X-Registry-Auth`. Without it, a service keeps its credentials. */
      RegistryAuth: string(),
      /** The default is `always`. */
      PullPolicy: stringEnum('string', ...pullPolicies),
      /** The project builds the image. The plan then warns if a volume hides files that the build has changed. */
      IsBuilt: bool(),
      /** The blocks of the spec whose `Order` the user has not written. Without it, the order of a service with data may be overridden. */
      DefaultOrders: pointer(list(stringEnum('string', 'UpdateConfig', 'RollbackConfig'))),
      /** Whether the user has not written the `Parallelism` of updates, so that the manager may choose their strategy. */
      HasDefaultParallelism: bool(),
      /** The published ports for which the user has written no address. They are refused in a stack with a route, and for a database. */
      PortsWithoutAddress: list(portConfigSchema),
      /** The names of the variables in each command and label, which plans then hide. Without it, that is unknown. */
      VariableFields: pointer(map(list(string()))),
    }),
  ),
  Networks: list(networkCreateSchema),
  /** Secret drivers are not supported, so a secret has the fields of a config. */
  Secrets: list(configSpecSchema),
  Configs: list(configSpecSchema),
  /** The key `x-ruche` of the Compose file. */
  Protection: pointer(protectionSchema),
  /** Keeps the services of the stack that are not listed as they are, instead of removing them. */
  Partial: bool(),
  /**
   * The names of the project's other services, such as those whose profiles are not enabled. They stay as they are. With `Partial`,
   * no service may take over the data of one that is in neither list.
   */
  Unselected: list(string()),
  /** What happens to a file in a project directory that the application has changed too. By default, the request fails. */
  FileConflicts: stringEnum('string', ...conflictResolutions),
  /** Lets a mount start without its data, because it gets another volume, or because a node that may have it does not respond. */
  AllowsEmptyVolumes: bool(),
  /** Takes no snapshots before the release. By default, it stops if one of them fails. */
  SkipsSnapshots: bool(),
  /**
   * Which releases must be rehearsed: all, or those that run a job or change a service with data. Such a release is refused
   * outside a dry run, so a client rehearses it first, and then deploys it without this field.
   */
  Rehearse: stringEnum('string', 'always', 'risky'),
  /** Fills the volumes of a new preview from the newest snapshots or dumps of its stack, before its jobs run. */
  WithData: bool(),
  /** The names of the PostgreSQL services whose data is moved to the major version of their new image. */
  UpgradedData: list(string()),
  /** The volumes of the project directories with files that Git does not track. A change of their files needs confirmation. */
  UnversionedVolumes: list(string()),
  /** The absolute paths inside the project that become new volumes. The plan reports the nodes that have files there. */
  NewAbsolutePaths: list(
    struct('ruche.AbsolutePath', {
      Path: string(),
      /** Whether the client has files there. Otherwise, the files of a node are a conflict. */
      HasFiles: bool(),
    }),
  ),
  /** Whether the directories of `UnversionedVolumes` are in a Git checkout. Deleting files that another checkout may have sent is then a conflict. */
  IsCheckout: bool(),
  /** Whether only the project's folder names the stack. `Checkout` must then show that it is the deployed project. */
  IsNamedByFolder: bool(),
  /** The volumes in which only tracked files differ from `BaseRevision`. Their changes need no confirmation. */
  VerifiedVolumes: list(string()),
  /** Without it, the new revision has the record of the running one. */
  Checkout: pointer(checkoutRecordSchema),
  /** The request fails unless this revision still runs. A secret or config without `Data` keeps the content that it has there. */
  BaseRevision: uint32(),
  /** The paths of the variable files and the mounted directories that have content from `BaseRevision`. */
  KeptPaths: list(string()),
  /** The names of the services that keep their built image from `BaseRevision`. */
  KeptImages: list(string()),
  /** Whether the request was translated from the Compose files that `BaseRevision` has stored. */
  KeptProject: bool(),
  /**
   * Limits the deployment to the effects of these variables, so the manual changes of the stack stay. The request fails if
   * it would apply the change of another variable too.
   */
  AppliedVariables: pointer(list(string())),
  /** The generation of the stack's variables that the client has read, and those that the project uses. It must still be current. */
  Variables: pointer(
    struct('ruche.UsedVariables', {
      Generation: uint32(),
      Names: list(string()),
      /** The names of all variables for which the project got a value, whether from the cluster, a file, the shell or a default. */
      WithValues: pointer(list(string())),
    }),
  ),
  /** The users whose kept files and variables the caller accepts as their own. */
  TrustedUsers: list(string()),
  Source: pointer(revisionSourceSchema),
  /** What the stack may give up, each as `CODE:NAME`. The `Omissions` of a plan have these values. */
  Accepted: list(string()),
  TimeoutSeconds: uint32(),
  /** An HTTP status with which a site that worked before may respond after this deployment. */
  AcceptedStatus: uint32(),
});
export type StackRequest = Static<typeof stackRequestSchema>;
