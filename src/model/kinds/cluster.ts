import { type Cluster, DEFAULT_DATA_PATH_PORT, DEFAULT_SUBNET_SIZE, swarmSpecSchema } from '../cluster/cluster.ts';
import { type ApiObject, toApiObject } from '../json/api-form.ts';
import { always, bool, list, string, struct, uint32 } from '../json/schema.ts';
import type { Kind } from '../kind.ts';
import { labelFeatures } from '../labels/check.ts';
import { metaFields } from '../meta.ts';

export const clusterKind: Kind<Cluster> = {
  features: (cluster) => labelFeatures(cluster.Spec.Labels, 'cluster'),
  nameOf: (cluster) => cluster.Spec.Name,
  indexes: {},
  present: (cluster, apiMinor) => toApiObject(clusterApiSchema, clusterView(cluster), apiMinor),
};

/** Returns the cluster with its join tokens. Only `GET /swarm` reveals them. */
export function presentSwarm(cluster: Cluster, apiMinor: number): ApiObject {
  const { WorkerJoinToken: Worker, ManagerJoinToken: Manager } = cluster.Internal;
  return toApiObject(swarmApiSchema, { ...clusterView(cluster), JoinTokens: { Worker, Manager } }, apiMinor);
}

const clusterFields = {
  ...metaFields,
  Spec: always(swarmSpecSchema),
  TLSInfo: always(
    struct('TLSInfo', { TrustRoot: string(), CertIssuerSubject: string(), CertIssuerPublicKey: string() }),
  ),
  RootRotationInProgress: always(bool()),
  DefaultAddrPool: always(list(string())),
  SubnetSize: always(uint32()),
  DataPathPort: always(uint32()),
};
const clusterApiSchema = struct('ClusterInfo', clusterFields);
const swarmApiSchema = struct('Swarm', {
  ...clusterFields,
  JoinTokens: always(struct('JoinTokens', { Worker: always(string()), Manager: always(string()) })),
});

/** Fills in the defaults for the address pool, subnet size and data path port. */
function clusterView(cluster: Cluster) {
  const { DefaultAddrPool, SubnetSize, DataPathPort } = cluster;
  return {
    ...cluster,
    DefaultAddrPool: DefaultAddrPool.length > 0 ? DefaultAddrPool : ['10.0.0.0/8'],
    SubnetSize: SubnetSize === 0 ? DEFAULT_SUBNET_SIZE : SubnetSize,
    DataPathPort: DataPathPort === 0 ? DEFAULT_DATA_PATH_PORT : DataPathPort,
  };
}
