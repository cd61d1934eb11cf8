# The sources of json/*.json. "$ref" copies a schema of httpapi/openapi.json. The members beside it are a merge patch for that copy.
cairn:
  description: The settings of a definition folder.
  type: object
  required: [edition]
  additionalProperties: false
  properties:
    edition: {description: The rules for releases that the folder opts in to., enum: [2027]}
    intended:
      description: Findings of the name checks that are not mistakes. cairn projection test prints the line for each.
      type: array
      items: {type: string}

schema: {$ref: Registration}

projection: {$ref: Definition, required: [name], properties: {edition: null}}

group: {$ref: GroupDefinition, required: [name], properties: {replaces: null}}

workflow: {$ref: ProcessDefinition, required: [name, key, begins], properties: {name: {$ref: ProjectionName}}}

test:
  description: Given/when/then cases for `cairn projection test`.
  type: object
  required: [tests]
  additionalProperties: false
  properties:
    definitions:
      description: Definition files or folders, relative to this file. Defaults to the enclosing definition folder.
      type: array
      items: {type: string}
    projection: &projection
      description: The projection that `rows` describes. Defaults to the only one, or to NAME in NAME.test.yaml.
      type: string
    tests:
      type: array
      minItems: 1
      items:
        type: object
        required: [then]
        additionalProperties: false
        properties:
          name: {type: string}
          projection: *projection
          given:
            description: Events that are appended one at a time and must be accepted.
            type: array
            items: &event
              $ref: NewStreamEvent
              properties:
                time: {description: Sets the clock for this event and the following ones., type: string}
          when: {description: Events that are appended atomically., type: array, items: *event}
          then:
            type: object
            additionalProperties: false
            properties:
              refused: {description: Part of the reason why `when` is rejected., type: string, minLength: 1}
              rows: {description: The complete states of all rows by key., type: object, additionalProperties: {type: object}}
              stopped: {description: Part of the reason for each stopped row by key., type: object, additionalProperties: {type: string}}
