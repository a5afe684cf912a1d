/**
 * Contains one directory per lab, named by the lab's number, with that lab's files. Each test run has its own network
 * namespace, so it also numbers its labs in its own directory.
 */
export const LABS_DIRECTORY = process.env.RUCHE_TEST_LABS ?? '/var/lib/ruche-lab';
