export * from './destination.ts';
export * from './urls.ts';
