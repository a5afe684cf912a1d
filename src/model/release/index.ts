export * from './release-checks.ts';
export * from './release-data.ts';
export * from './responses.ts';
