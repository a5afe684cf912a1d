export * from './api-form.ts';
export * from './canonical.ts';
export * from './conform.ts';
export * from './decode.ts';
export * from './schema.ts';
export * from './syntax.ts';
export * from './validate.ts';
