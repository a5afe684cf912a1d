export * from './comparison.ts';
export * from './container-labels.ts';
export * from './directories.ts';
export * from './manifest.ts';
export * from './mounted-files.ts';
