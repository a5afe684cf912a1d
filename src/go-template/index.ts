/** Expands the part of Go's text/template that Docker's specs and `--format` options use. The package is pure. */

export * from './budget.ts';
export * from './errors.ts';
export * from './expand.ts';
