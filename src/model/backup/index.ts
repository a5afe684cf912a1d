export * from './chain.ts';
export * from './common-instant.ts';
export * from './kinds.ts';
export * from './location.ts';
export * from './recovery.ts';
