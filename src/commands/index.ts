/** Spells the commands that messages mention or recommend, so that each command line is written in one place. */

export * from './advise.ts';
export * from './names.ts';
export * from './remedy.ts';
export * from './render.ts';
