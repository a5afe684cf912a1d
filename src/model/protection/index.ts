export * from './coverage.ts';
export * from './protection.ts';
