export * from './caveats.ts';
export * from './command-output.ts';
export * from './probes.ts';
export * from './reasons.ts';
export * from './states.ts';
export * from './task.ts';
export * from './template-context.ts';
