import { SIMULATED_LABEL } from '../../src/lab/index.ts';
import type { LargeCluster } from './large-cluster.ts';
import type { Size } from './size.ts';

/** The services of one variant of the benchmark. */
export interface Workload {
  readonly name: string;
  /** The names of the services that publish a port. */
  readonly published: readonly string[];
  /** Runs before the measurement. */
  prepare(cluster: LargeCluster): Promise<unknown>;
  create(cluster: LargeCluster): Promise<unknown>;
  /** Starts a rolling update of every task, which sets `ROLLED_ENV`. */
  update(cluster: LargeCluster): Promise<unknown>;
}

export const ROLLED_ENV = 'VERSION=2';

/** Simulated workers pull nothing. With a tag, the managers would keep querying a registry that the lab cannot reach. */
const IMAGE = `nginx@sha256:${'0'.repeat(64)}`;
const CONSTRAINT = `engine.labels.${SIMULATED_LABEL}==true`;
const STACK = 'app';
const FIRST_PUBLISHED_PORT = 20_000;
/** The API rejects a service with more replicas. */
const MAX_REPLICAS_PER_SERVICE = 100_000;
const DEPLOY_BASE_MS = 300_000;
const DEPLOY_MS_PER_SERVICE = 2_000;

/** As few services as can hold all replicas, without a network. They are created and updated at the same time. */
export function plainWorkload(size: Size): Workload {
  const count = Math.ceil(size.replicas / MAX_REPLICAS_PER_SERVICE);
  const indexes = Array.from({ length: count }, (_, index) => index);
  const create = (cluster: LargeCluster, index: number) => {
    const replicas = Math.min(MAX_REPLICAS_PER_SERVICE, size.replicas - index * MAX_REPLICAS_PER_SERVICE);
    const options = `--replicas ${replicas} --update-parallelism ${Math.ceil((replicas * size.parallelism) / 100)}`;
    return cluster.docker(
      `service create --detach --no-resolve-image --name web${index} ${options} --constraint ${CONSTRAINT} ${IMAGE}`,
    );
  };
  const update = (cluster: LargeCluster, index: number) =>
    cluster.docker(`service update --detach --no-resolve-image --env-add ${ROLLED_ENV} web${index}`);
  return {
    name: 'plain',
    published: [],
    prepare: () => Promise.resolve(),
    create: (cluster) => Promise.all(indexes.map((index) => create(cluster, index))),
    update: (cluster) => Promise.all(indexes.map((index) => update(cluster, index))),
  };
}

/** A stack of many services. Each has its own /20 overlay network, and some publish a port on a /16 ingress network. */
export function overlayWorkload(size: Size): Workload {
  const count = Math.ceil(size.replicas / size['service-size']);
  const indexes = Array.from({ length: count }, (_, index) => index);
  const publishedCount = Math.ceil((count * size.published) / 100);
  const service = (index: number, environment: string) => {
    const replicas = Math.min(size['service-size'], size.replicas - index * size['service-size']);
    return {
      image: IMAGE,
      environment: [environment],
      networks: [`net${index}`],
      ports: index < publishedCount ? [`${FIRST_PUBLISHED_PORT + index}:80`] : [],
      deploy: {
        replicas,
        placement: { constraints: [CONSTRAINT] },
        update_config: { parallelism: Math.ceil((replicas * size.parallelism) / 100) },
      },
    };
  };
  const network = (index: number) => ({
    ipam: { config: [{ subnet: `10.${1 + (index >> 4)}.${(index & 15) << 4}.0/20` }] },
  });
  const deploy = (cluster: LargeCluster, environment: string) => {
    const stack = {
      version: '3.8',
      services: Object.fromEntries(indexes.map((index) => [`web${index}`, service(index, environment)])),
      networks: Object.fromEntries(indexes.map((index) => [`net${index}`, network(index)])),
    };
    const command = `stack deploy --detach=true --resolve-image never --compose-file - ${STACK}`;
    // The CLI writes one service after another, so its duration grows with the stack.
    return cluster.docker(command, {
      input: JSON.stringify(stack),
      timeoutMs: DEPLOY_BASE_MS + count * DEPLOY_MS_PER_SERVICE,
    });
  };
  return {
    name: 'overlay',
    published: indexes.slice(0, publishedCount).map((index) => `${STACK}_web${index}`),
    prepare: async (cluster) => {
      await cluster.respondToPeerProbes();
      await cluster.docker('network rm ingress', { input: 'y\n' });
      await cluster.docker('network create --driver overlay --ingress --subnet 10.255.0.0/16 ingress');
    },
    create: (cluster) => deploy(cluster, 'VERSION=1'),
    update: (cluster) => deploy(cluster, ROLLED_ENV),
  };
}
