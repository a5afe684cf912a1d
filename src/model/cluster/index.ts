export * from './cluster.ts';
export * from './feature-level.ts';
export * from './heap.ts';
