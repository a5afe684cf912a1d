export * from './copy-choice.ts';
export * from './volume-operation.ts';
