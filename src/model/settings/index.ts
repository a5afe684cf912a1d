export * from './cluster-settings.ts';
export * from './encryption.ts';
export * from './heartbeat.ts';
export * from './validate-cluster.ts';
export * from './validate-node.ts';
