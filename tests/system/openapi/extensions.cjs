// Makes Redocly treat the values of x-schema-with as schemas: it checks them and follows their references.
module.exports = () => ({
    id: "brood",
    typeExtension: {
        oas3: (types) => ({
            ...types,
            MediaType: {
                ...types.MediaType,
                properties: { ...types.MediaType.properties, "x-schema-with": "NamedSchemas" },
            },
        }),
    },
});
