// Usage: node validate.js FILE. FILE has the OpenAPI description and a list of [path of a schema in it, response].
// Ajv gets the description unchanged.
import { readFileSync } from "node:fs";
import Ajv from "ajv";

const { document, responses } = JSON.parse(readFileSync(process.argv[2]));
const ajv = new Ajv({ strict: false, validateFormats: false }).addSchema(document, "api");
const escape = (key) => encodeURIComponent(key.replaceAll("/", "~1"));
const faults = new Set();
for (const [path, value] of responses) {
    if (!ajv.validate(`api#/${path.map(escape).join("/")}`, value)) faults.add(`${path.join(" ")}: ${ajv.errorsText()}`);
}
console.log([...faults, `${responses.length} responses, ${faults.size} faults`].join("\n"));
process.exitCode = faults.size > 0 || responses.length === 0 ? 1 : 0;
