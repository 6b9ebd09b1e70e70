// Usage: node fhir.cjs FILE. Checks one FHIR resource per line with two validators, and prints the errors and a count
// per resource type.
const { createReadStream } = require("node:fs");
const { createInterface } = require("node:readline");
const { indexStructureDefinitionBundle, validateResource } = require("@medplum/core");
const { readJson } = require("@medplum/definitions");
const { Fhir } = require("fhir");

/** @typedef {any} Json */

indexStructureDefinitionBundle(readJson("fhir/r4/profiles-types.json"));
indexStructureDefinitionBundle(readJson("fhir/r4/profiles-resources.json"));
/** @type {Map<string, Json>} */
const profiles = new Map(readJson("fhir/r4/profiles-others.json").entry.map((/** @type {Json} */ { resource }) => [resource.url, resource]));
const second = new Fhir();

// HL7's blood pressure profile distinguishes its components by nested slices, which Medplum cannot match. Express the
// same codes as a pattern instead, as US Core does.
const pressure = profiles.get("http://hl7.org/fhir/StructureDefinition/bp").snapshot;
/** @param {string} id */
const element = (id) => pressure.element.find((/** @type {Json} */ one) => one.id === `Observation.${id}`);
element("component").slicing.discriminator = [{ type: "pattern", path: "code" }];
for (const [slice, coding] of [["SystolicBP", "SBPCode"], ["DiastolicBP", "DBPCode"]]) {
  const [code, fixed] = [`component:${slice}.code`, `component:${slice}.code.coding:${coding}`];
  element(code).patternCodeableConcept = { coding: [{ system: element(`${fixed}.system`).fixedUri, code: element(`${fixed}.code`).fixedCode }] };
  pressure.element = pressure.element.filter((/** @type {Json} */ one) => !one.id.startsWith(`Observation.${code}.`));
}

/**
 * Returns Medplum's errors for a resource, validated against its declared profile. @param {Json} resource @param
 * {Json} profile @returns {string[]}
 */
function medplum(resource, profile) {
  try {
    validateResource(resource, { profile });
    return [];
  } catch (/** @type {Json} */ error) {
    const issues = error.outcome?.issue?.filter((/** @type {Json} */ issue) => issue.severity === "error");
    return issues?.map((/** @type {Json} */ issue) => `medplum: ${issue.expression}: ${issue.details?.text}`) ?? [`medplum: ${error}`];
  }
}

/**
 * Checks the unit that the profile requires, which neither validator does. @param {Json} resource @param {Json}
 * profile @returns {string[]}
 */
function units(resource, profile) {
  const fixed = profile?.differential.element.find((/** @type {Json} */ one) => one.id.endsWith("valueQuantity.code"))?.fixedCode;
  const said = [resource, ...(resource.component ?? [])].flatMap((one) => one.valueQuantity?.code ?? []);
  return said.filter((unit) => fixed && unit !== fixed).map((unit) => `profile: ${unit} is not ${fixed}`);
}

async function main() {
  /** @type {Record<string, number>} */
  const kinds = {};
  /** The first resource with each error. @type {Map<string, string>} */
  const errors = new Map();
  /** @param {Json} resource */
  const validate = (resource) => {
    const url = resource.meta?.profile?.[0];
    const profile = profiles.get(url);
    const kind = url ? profile.id : resource.resourceType;
    kinds[kind] = (kinds[kind] ?? 0) + 1;
    const messages = second.validate(resource, { errorOnUnexpected: true }).messages.filter(({ severity }) => ["error", "fatal"].includes(`${severity}`));
    const found = [...medplum(resource, profile), ...units(resource, profile), ...messages.map((one) => `fhir: ${one.location}: ${one.message}`)];
    for (const error of found) if (errors.size < 50 && !errors.has(error)) errors.set(error, `${resource.resourceType}/${resource.id}: ${error}`);
    for (const entry of resource.entry ?? []) validate(entry.resource);
  };
  for await (const line of createInterface({ input: createReadStream(process.argv[2] ?? "") })) validate(JSON.parse(line));
  console.log(JSON.stringify({ kinds, errors: [...errors.values()] }));
}

main();
