export * from './kinds.ts';
export * from './local-images.ts';
export * from './names.ts';
