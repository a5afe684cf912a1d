import { expect } from 'vitest';
import { stackRequestOf } from '../../../src/compose/index.ts';
import { known } from '../../../src/control/runtime/fact.ts';
import { runToCompletion } from '../../../src/control/runtime/steps.ts';
import { serviceUpdate } from '../../../src/control/services/writes/index.ts';
import {
  acceptStackRequest,
  planDeployment,
  unrestrictedCaller,
} from '../../../src/control/stacks/deployment/index.ts';
import type { ImagePaths } from '../../../src/control/stacks/deployment/plan/volumes/implicit-volumes.ts';
import type { DeploymentState, ServiceSpec, StackRequest } from '../../../src/model/index.ts';
import { stackOf } from '../compose-model.ts';
import { OperationWorld } from './operation-world.ts';

export const POSTGRES = {
  volumes: ['/var/lib/postgresql/data'],
  database: 'PostgreSQL',
  dataDirectory: '/var/lib/postgresql/data',
} as const;

interface ProjectOptions {
  /** Further files of the project, by path. */
  readonly files?: Record<string, string>;
  /** Further keys of the Compose file. */
  readonly top?: object;
  /** Further fields of the request. */
  readonly fields?: StackRequest;
  /** The expected result of the deployment. */
  readonly state?: DeploymentState;
}

function requestOf(services: Record<string, object>, { files, top, fields }: ProjectOptions): StackRequest {
  const entries = Object.entries(services).map(([key, rest]) => [key, { image: 'app:1', restart: 'always', ...rest }]);
  const file = JSON.stringify({ services: Object.fromEntries(entries), volumes: { data: {}, files: {} }, ...top });
  return { ...stackRequestOf(stackOf({ files: { ...files, 'compose.yaml': file } })), ...fields };
}

/** A cluster that deploys the stack `shop` from a Compose file, which declares the volumes `data` and `files`. */
export class ComposeWorld extends OperationWorld {
  /** @param images What the images of some services contain, by their keys. */
  constructor(images: Record<string, Partial<ImagePaths>> = {}) {
    super();
    const entries = Object.entries(images).map(
      ([key, image]) => [`shop_${key}`, known({ volumes: [], withChangedFiles: known([]), ...image })] as const,
    );
    this.volumeInputs = { images: new Map(entries), anonymous: [], inventory: { volumes: [], unreachable: [] } };
  }

  /** Returns the plan of a deployment, and commits nothing. */
  plan(services: Record<string, object>, options: ProjectOptions = {}, caller = unrestrictedCaller()) {
    const sent = requestOf(services, options);
    const accepted = runToCompletion(acceptStackRequest('shop', sent));
    const inputs = { ...this.context, caller, volumes: this.volumeInputs };
    return planDeployment(this.view, { kind: 'deploy', accepted, sent }, inputs);
  }

  /** Deploys services, which need no image and no restart policy, and returns the messages of the plan. */
  up(services: Record<string, object>, { state = 'succeeded', ...options }: ProjectOptions = {}) {
    const { Services = [], ...rest } = requestOf(services, options);
    const { questions, omissions, notes } = this.start(Services, rest);
    expect(this.finish().State).toBe(state);
    return {
      questions: questions.map(({ message }) => message),
      omissions: omissions.map(({ accept }) => accept),
      notes: notes.map(({ message }) => message).join('\n'),
    };
  }

  /** Updates a service through the Docker API, and returns the warnings. */
  updateByHand(key: string, change: (spec: ServiceSpec) => ServiceSpec): string[] {
    const service = this.named(key);
    const request = { spec: change(service.Spec), credentials: undefined, permissions: undefined };
    const { transaction, warnings } = serviceUpdate(this.view, service, request, this.context);
    this.apply([transaction]);
    this.run(30);
    return warnings.map(({ message }) => message);
  }

  /** Returns the nodes on which a service runs. */
  nodesOf(key: string) {
    return [...new Set(this.running(this.named(key).ID).map(({ NodeID }) => NodeID))];
  }

  containerOf(key: string) {
    return this.named(key).Spec.TaskTemplate?.ContainerSpec ?? expect.unreachable();
  }
}
