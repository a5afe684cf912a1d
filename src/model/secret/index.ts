export * from './config.ts';
export * from './payload.ts';
export * from './payload-files.ts';
export * from './secret.ts';
