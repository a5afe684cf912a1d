export * from './cluster.ts';
export * from './kinds.ts';
export * from './service.ts';
export * from './task-template.ts';
