// Makes Redocly treat the values of these extensions as schemas: it checks them and follows their references.
module.exports = () => ({
    id: "brood",
    typeExtension: {
        oas3: (types) => ({
            ...types,
            Schema: { ...types.Schema, properties: { ...types.Schema.properties, "x-one-of": types.Schema.properties.oneOf } },
            MediaType: {
                ...types.MediaType,
                properties: { ...types.MediaType.properties, "x-schema-with": "NamedSchemas", "x-alternative-schema": "Schema" },
            },
        }),
    },
});
