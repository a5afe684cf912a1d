export * from './claim.ts';
export * from './network-record.ts';
export * from './rules.ts';
export * from './validate.ts';
